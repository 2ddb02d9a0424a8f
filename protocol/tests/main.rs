//! The integration tests, in one binary because each binary takes long to link.
#![cfg(test)]

mod access;
mod accounts;
mod api_vectors;
mod bounds;
mod class;
mod cluster;
mod decoders;
mod files;
mod follow_plan;
mod friends;
mod notification;
mod options;
mod policy;
mod privacy;
mod quota;
mod s3;
mod share;
mod trash;
mod unixfs_vectors;
