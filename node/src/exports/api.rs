//! The public items of `node-api`. A hidden alias is the earlier name of a renamed item.

/// The earlier path of [`crate::api::token`].
pub mod access {
    pub use node_api::token::{hash_of, new_token, text_of};
}

/// The HTTP interfaces for clients.
pub mod api {

    /// The native HTTP API, and the routers that serve it with the other front ends.
    pub mod http {
        pub use node_api::http::{
            Api, ErrorFormat, HealthSocket, RouterOptions, Routers, ServerCertificate,
            ServerOptions, router, router_with, routers, routers_with_s3, serve, serve_with,
        };
    }

    /// Generates and hashes API tokens.
    pub mod token {
        pub use node_api::token::{hash_of, new_token, text_of};
    }
}

/// Daemon configuration.
pub mod config {
    pub use node_api::config::{
        Config, KEYS, Key, Layer, S3Address, S3Settings, SETTINGS, SettingInfo, Settings, Source,
        TlsFiles, describe, environment, file, redact, reference,
    };
}
