//! Serves the two requests in which a gateway asks a fragment's holder about the whole block.

use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::Env;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, OwnerId};

use super::{FragmentWrite, working_bytes};
use crate::objects::ObjectContext;

pub(crate) async fn distribute_fragments<E: Env>(
    context: &ObjectContext<E>,
    key: Cid,
    owner: OwnerId,
    block: Bytes,
) -> Result<(), Fault> {
    // Waiting for memory could deadlock two gateways that delegate to each other.
    let _permit = Arc::clone(&context.state.memory)
        .try_acquire_many_owned(working_bytes(key.class().coding(), block.len()))
        .map_err(|_| unavailable("this peer has no memory to compute fragments"))?;
    let cid = key.block();
    if !context.env.matches(cid, block.clone()).await {
        return Err(Fault::new(Kind::Invalid, format!("the bytes do not hash to {cid}")));
    }
    context.catch_up(owner).await?;
    let write = FragmentWrite { context: context.clone(), key, owner, block: Some(block.clone()) };
    let holders =
        write.holders().ok_or_else(|| unavailable("a holder is offline, slow or full"))?;
    // Those gateways could also hold all of each other's credit in the bulk class.
    write.distribute(block, holders, Class::Background).await?;
    Ok(())
}

pub(crate) async fn measure_block<E: Env>(
    context: &ObjectContext<E>,
    key: Cid,
    owner: OwnerId,
) -> Result<u32, Fault> {
    let write = FragmentWrite { context: context.clone(), key, owner, block: None };
    write.claim_and_measure().await
}

fn unavailable(detail: &str) -> Fault {
    Fault::new(Kind::Unavailable, detail)
}
