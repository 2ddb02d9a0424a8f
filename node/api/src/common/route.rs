//! Registers handlers under one type. Axum would otherwise instantiate its layers for each handler,
//! and rustc would prove again in each layer that the handler's future is `Send`.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures::future::BoxFuture;

use super::Api;

#[derive(Clone, Copy)]
pub(crate) struct ErasedHandler(pub(crate) fn(Request, Arc<Api>) -> BoxFuture<'static, Response>);

impl Handler<(), Arc<Api>> for ErasedHandler {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, api: Arc<Api>) -> Self::Future {
        self.0(request, api)
    }
}

/// Like [`utoipa_axum::routes`], but shadows each handler with an [`ErasedHandler`].
macro_rules! routes {
    ($($handler:ident),+) => {{
        $(let $handler = $crate::common::route::ErasedHandler(|request, api| {
            axum::handler::Handler::call($handler, request, api)
        });)+
        utoipa_axum::routes!($($handler),+)
    }};
    ($($module:ident::$handler:ident),+) => {{
        // The glob also imports the description that utoipa generated for the handler.
        $(#[allow(unused_imports, reason = "handlers can share a module")]
        use $module::*;)+
        routes!($($handler),+)
    }};
}

pub(crate) use routes;
