//! A stock LDK node for tests, on regtest and loopback: `ldk-peer DIR PORT ELECTRUM_PORT [ALIAS]`.
//!
//! Each line of input is a JSON object with a `command` and its arguments, and gets one line of JSON.
//! With an alias the node takes announced channels. It stops at the end of its input.

use std::{env, error::Error, io, net::SocketAddr};

use ldk_node::bitcoin::Network;
use ldk_node::config::ElectrumSyncConfig;
use ldk_node::lightning::ln::msgs::SocketAddress;
use ldk_node::lightning_invoice::{Bolt11Invoice, Bolt11InvoiceDescription, Description};
use ldk_node::payment::{PaymentDetails, PaymentDirection, PaymentKind, PaymentStatus};
use ldk_node::{logger::LogLevel, Builder, Node};
use serde_json::{json, Value};

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> Outcome<()> {
    let args: Vec<String> = env::args().collect();
    let mut builder = Builder::new();
    // The defaults are mainnet and a public Esplora server.
    builder.set_network(Network::Regtest);
    let on_request = ElectrumSyncConfig { background_sync_config: None };
    builder.set_chain_source_electrum(format!("tcp://{}", loopback(args[3].parse()?)), Some(on_request));
    builder.set_gossip_source_p2p();
    builder.set_storage_dir_path(args[1].clone());
    builder.set_filesystem_logger(None, Some(LogLevel::Trace));
    builder.set_listening_addresses(vec![loopback(args[2].parse()?)])?;
    if let Some(alias) = args.get(4) {
        builder.set_node_alias(alias.clone())?;
    }
    let node = builder.build()?;
    node.start()?;
    for line in io::stdin().lines() {
        // The node stores all unhandled events again with each new one.
        while node.next_event().is_some() {
            node.event_handled()?;
        }
        match run(&node, &serde_json::from_str(&line?)?) {
            Ok(value) => println!("{}", json!({ "result": value })),
            Err(error) => println!("{}", json!({ "error": error.to_string() })),
        }
    }
    Ok(node.stop()?)
}

fn loopback(port: u16) -> SocketAddress {
    SocketAddr::from(([127, 0, 0, 1], port)).into()
}

fn run(node: &Node, request: &Value) -> Outcome<Value> {
    let text = |name: &str| request[name].as_str().ok_or(format!("no {name}"));
    let number = |name: &str| request[name].as_u64().ok_or(format!("no {name}"));
    Ok(match text("command")? {
        "id" => json!(node.node_id().to_string()),
        "address" => json!(node.onchain_payment().new_address()?.to_string()),
        "sync" => json!(node.sync_wallets().map(|_| node.status().current_best_block.height)?),
        "connect" => json!(node.connect(text("key")?.parse()?, loopback(number("port")?.try_into()?), true)?),
        "channels" => {
            let usable = node.list_channels().into_iter().filter(|channel| channel.is_usable);
            json!(usable.filter_map(|channel| channel.counterparty_forwarding_info_fee_base_msat).count())
        }
        "graph" => json!(node.network_graph().list_channels()),
        "offer" => {
            let (offers, note) = (node.bolt12_payment(), text("note")?);
            let expiry_s = number("expiry_s").ok().map(u32::try_from).transpose()?;
            let offer = match number("msat") {
                Ok(msat) => offers.receive(msat, note, expiry_s, number("quantity").ok())?,
                Err(_) => offers.receive_variable_amount(note, expiry_s)?,
            };
            json!(offer.to_string())
        }
        "invoice" => {
            let note = Bolt11InvoiceDescription::Direct(Description::empty());
            json!(node.bolt11_payment().receive(number("msat")?, &note, 3600)?.to_string())
        }
        "link" => json!(node.unified_qr_payment().receive(number("sats")?, text("note")?, 3600)?),
        "pay" => {
            let invoice: Bolt11Invoice = text("invoice")?.parse().map_err(|error| format!("{error:?}"))?;
            json!(node.bolt11_payment().send(&invoice, None)?.to_string())
        }
        "received" => Value::Object(node.list_payments().iter().filter_map(receipt).collect()),
        _ => return Err("unknown command".into()),
    })
}

/// Returns the hash and the msat of a Lightning payment that this node has claimed.
fn receipt(payment: &PaymentDetails) -> Option<(String, Value)> {
    let (PaymentKind::Bolt11 { hash, .. } | PaymentKind::Bolt12Offer { hash: Some(hash), .. }) = &payment.kind else {
        return None;
    };
    let is_claimed = payment.direction == PaymentDirection::Inbound && payment.status == PaymentStatus::Succeeded;
    is_claimed.then(|| (hash.to_string(), json!(payment.amount_msat)))
}
