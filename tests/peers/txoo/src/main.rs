//! Answers each line of its input with what the crate txoo makes of it. All arguments are hex.
//!
//! `start HEADER`    sets the previous filter header for the next block, and prints it.
//! `block BLOCK`     prints the block's filter and its filter header, which follows from the one before.
//! `verify KEY DATA` prints `refused`, or the block hash, height, filter header and time that the x-only key attests.
use txoo::bitcoin::consensus::{deserialize, serialize, Decodable};
use txoo::bitcoin::hash_types::FilterHeader;
use txoo::bitcoin::hex::{DisplayHex, FromHex};
use txoo::bitcoin::secp256k1::{Parity, Secp256k1, XOnlyPublicKey};
use txoo::{filter::BlockSpendFilter, SignedAttestation};

fn bytes(hex: &str) -> Vec<u8> {
    Vec::from_hex(hex).expect("not hex")
}

fn parse<T: Decodable>(hex: &str) -> T {
    deserialize(&bytes(hex)).expect("malformed argument")
}

fn verify(key: &str, data: &str) -> Option<String> {
    let key = XOnlyPublicKey::from_slice(&bytes(key)).expect("not a key").public_key(Parity::Even);
    let signed: SignedAttestation = deserialize(&bytes(data)).ok()?;
    let claim = &signed.attestation;
    let (block_hash, header) = (serialize(&claim.block_hash), serialize(&claim.filter_header));
    signed
        .verify(&key, &Secp256k1::new())
        .then(|| format!("{} {} {} {}", block_hash.as_hex(), claim.block_height, header.as_hex(), claim.time))
}

fn main() {
    let mut header: FilterHeader = deserialize(&[0; 32]).unwrap();
    for line in std::io::stdin().lines() {
        match line.unwrap().split(' ').collect::<Vec<_>>()[..] {
            ["start", previous] => {
                header = parse(previous);
                println!("{previous}");
            }
            ["block", block] => {
                let filter = BlockSpendFilter::from_block(&parse(block));
                header = filter.filter_header(&header);
                let content: Vec<u8> = filter.content.iter_chunks().flatten().copied().collect();
                println!("{} {}", content.as_hex(), serialize(&header).as_hex());
            }
            ["verify", key, data] => println!("{}", verify(key, data).unwrap_or("refused".into())),
            _ => panic!("unknown request"),
        }
    }
}
