//! However a PEM file is saved or damaged, no certificate and no revocation list gets lost.

use base64::{Engine, prelude::BASE64_STANDARD};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use rustls::pki_types::pem::{PemObject, SectionKind};

use crate::{
    text::encodings,
    tls::pem::{Unread, blocks},
};

type Block = (SectionKind, Vec<u8>);

fn written((kind, der): &Block) -> String {
    let label = if *kind == SectionKind::Crl { "X509 CRL" } else { "CERTIFICATE" };
    let lines: Vec<_> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

/// What rustls finds in the file. `None` if it is refused.
fn read(file: &[u8]) -> Option<Vec<Block>> {
    Block::pem_slice_iter(blocks(file).ok()?.as_bytes()).collect::<Result<_, _>>().ok()
}

fn block() -> impl Strategy<Value = Block> {
    let kind = prop::sample::select(&[SectionKind::Certificate, SectionKind::Crl][..]);
    (kind, vec(any::<u8>(), 1..200))
}

/// A block, and the file that somebody has made of it.
fn saved() -> impl Strategy<Value = (Block, Vec<u8>)> {
    let ends = prop::sample::select(&["\n", "\r\n", "\r", " \n", "\n  ", "\n\t", "\n\n", " "][..]);
    let comments = [&b""[..], b"# Soci\xe9t\xe9\n", b"subject=CN = Caf\xe9\n", b"  "];
    (block(), ends, any::<bool>(), 0..4_usize, 0..4_usize).prop_map(
        move |(block, end, is_trimmed, encoding, comment)| {
            let text = written(&block).replace('\n', end);
            let text = if is_trimmed { text.trim_end() } else { &text };
            let file = [comments[comment], &encodings(text)[encoding]].concat();
            (block, file)
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn files_that_are_joined_keep_all_their_blocks(parts in vec(saved(), 1..5)) {
        let (wanted, files): (Vec<_>, Vec<_>) = parts.into_iter().unzip();
        prop_assert_eq!(read(&files.concat()), Some(wanted));
    }

    #[test]
    fn a_damaged_file_is_refused_or_keeps_all_its_blocks(
        all in vec(block(), 1..4), at in any::<Index>(), cut in 0..12_usize, scrap in vec(any::<u8>(), 0..3),
    ) {
        let mut file = all.iter().map(written).collect::<String>().into_bytes();
        let at = at.index(file.len());
        file.splice(at..file.len().min(at + cut), scrap);
        let kinds = |blocks: &[Block]| blocks.iter().map(|it| it.0).collect::<Vec<_>>();
        prop_assert!(read(&file).is_none_or(|found| kinds(&found) == kinds(&all)));
    }
}

#[test]
fn a_block_that_is_not_read_is_named_with_its_line() {
    let [ca, list] = [SectionKind::Certificate, SectionKind::Crl].map(|it| written(&(it, vec![7])));
    for (second, unread) in [
        (list.replace("-----", "—–").into_bytes(), Unread::Marker(4)),
        (list.replace("-----END", "").into_bytes(), Unread::Marker(4)),
        (format!("# no line break{list}").into_bytes(), Unread::Marker(6)),
        (list.replace("X509 CRL", "PKCS7").into_bytes(), Unread::Format(4)),
        (ca.replace("CERTIFICATE", "TRUSTED CERTIFICATE").into_bytes(), Unread::Format(4)),
        (b"\x30\x81\xa0\x06\x03\x55\x04\x03".to_vec(), Unread::Binary),
    ] {
        assert_eq!(blocks(&[ca.as_bytes(), &second].concat()), Err(unread));
    }
    let removed = format!("{ca}# {}", ca.replace('\n', "\n# "));
    assert_eq!(blocks(removed.as_bytes()), Ok(ca));
}
