//! What an answer must look like, and the addresses of a new file.

use super::answers::{ORDER, assert_has, talk, typed};

/// The flag of a question, the flags that answer the earlier ones, and a good answer.
const QUESTIONS: [(&str, &str, &str); 4] = [
    ("--decline", ORDER, "402"),
    ("--order", "--recipe order --path /pay --method POST --caller X-Apikey", "/id"),
    ("--caller", "--recipe order --path /pay --method POST --order /id", "X-Apikey"),
    ("--path", "--recipe order --order /id --caller X-Apikey", "/pay"),
];

/// Each row has a question, an answer, and what the file then has, or `-` if the question comes again.
#[test]
#[ignore = "is slow: run tests/run.sh"]
fn an_answer_as_people_type_it_is_understood_or_asked_again() {
    for row in include_str!("expected/answers.tsv").lines() {
        let [name, answer, wanted] = row.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{row}")
        };
        let (_, flags, good) = QUESTIONS.into_iter().find(|it| it.0.ends_with(name)).unwrap();
        let lines = match wanted {
            "-" => vec![answer, good],
            _ if name == "path" && !wanted.contains(answer) => vec![answer, "yes"],
            _ => vec![answer],
        };
        let has = |parts: &[&str]| parts.iter().any(|part| wanted.contains(part));
        let statements = if has(&["cookie:", "Authorization"]) {
            "--allow scope-authorization --allow order-scope"
        } else if has(&["X-Customer-Id", "x-tenant"]) {
            "--allow scope-forgeable"
        } else {
            ""
        };
        let text = typed(format!("{flags} {statements}").trim_end(), &lines);
        let mut asked = text.lines().filter(|it| it.ends_with(text.lines().next().unwrap()));
        let is_asked_again = asked.nth(1).is_some() || text.matches("Which path pays").count() > 1;
        assert!(is_asked_again == (wanted == "-") && text.contains(wanted), "{row}\n{text}");
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_flag_is_refused_for_the_same_reason_as_a_typed_answer() {
    let answers = [
        &["/status=declined/failed", "/status=declined.", "/status=!paid"][..],
        &["/order_id;", "form:order."],
        &["request.user", "user"],
        &["/pay,", "/pay;", "/orders/ORDER-ID/pay"],
    ];
    for ((flag, flags, good), answers) in QUESTIONS.into_iter().zip(answers) {
        for &answer in answers {
            let text = typed(flags, &[answer, good]);
            assert_has(&text, &["put quotes around", "wrote "]);
            let given = typed(&format!("{flags} {flag} {answer}"), &[]);
            let reason = given.split_once(&format!("{flag}: ")).unwrap().1;
            assert!(text.contains(reason) && !given.contains("\nroutes:"), "{given}");
        }
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_decline_that_describes_a_success_is_always_refused() {
    let successes = "/code=0 /code=200 /result/code=000.000.000 /status=processed \
                     /error=null /declined=false /error/code=0 /errors/0=null /hasError=False \
                     /failure_code=null /isPaid=1 /type=charge.succeeded /status=COMPLETED \
                     /responseCode=00 /error='false' /status=200 /result=no_error /no_error=true";
    for answer in successes.split(' ') {
        for text in [
            typed(ORDER, &[answer, "402"]),
            typed(&format!("{ORDER} --decline {answer}"), &[]),
            talk(ORDER, &[answer, "402"], true),
        ] {
            assert_has(&text, &["describes a success"]);
            assert!(!text.contains("  - { status: 2xx, body"), "{text}");
        }
    }
    for answer in ["/id=null", "/paid=false", "/error/retryable=false", "/s=not_paid", "/error=1"] {
        assert_has(&typed(ORDER, &[answer]), &["a 2xx frees its order if", "has seen no response"]);
    }
}

#[test]
fn a_refused_line_ends_the_dialogue_before_a_waiting_line_can_slip() {
    for (flags, lines) in [
        (ORDER, &["/s!=paid", "400", "/sum"][..]),
        ("--caller X-Apikey", &["orders", "/pay"]),
        ("--path /pay", &["", "X-Apikey", "maybe", "receipts"]),
    ] {
        let text = talk(flags, lines, true);
        assert!(text.ends_with("because more lines are waiting"), "{text}");
    }
}

#[test]
fn a_note_appears_only_if_it_fits_the_answers() {
    for (flags, note, is_printed) in [
        ("--order /id --caller X-Api-Key", "API key", true),
        ("--order /id --caller cookie:session_key", "API key", false),
        ("--order /id,/cart --caller X-Apikey", "all of: /id, /cart", true),
        ("--order /id --caller X-Apikey --behind 10.0.0.1", "write 0.0.0.0", true),
        (
            "--order /id --caller X-Apikey --behind 10.0.0.1 --listen 0.0.0.0:80",
            "write 0.0.0.0",
            false,
        ),
    ] {
        let text = typed(&format!("--recipe order --path /pay {flags}"), &[]);
        assert_eq!(text.contains(note), is_printed, "{text}");
    }
}

#[test]
fn listen_and_admin_reach_the_file_or_are_refused() {
    for (flags, wanted) in [
        ("--listen 81 --admin [::1]:91", &["address: 127.0.0.1:81 ", "address: \"[::1]:91\""][..]),
        ("--admin 91 --ledger etcd --store a:1 --allow ledger-auth", &["${ADMIN:-127.0.0.1:91}"]),
        ("--listen 0.0.0.0:81", &["address: 0.0.0.0:81 }", "trusts no proxy"]),
        ("--admin 91 --recipe watch", &["report --config ", "address: 127.0.0.1:91,"]),
        ("--listen 81 --for docker", &["--publish 127.0.0.1:81:81"]),
        ("--listen 81 --for helm", &["--listen: has no use"]),
        ("--admin 91 --for docker", &["--admin: the image's health check"]),
    ] {
        assert_has(&typed(&format!("--path /pay --caller X-Apikey {flags}"), &[]), wanted);
    }
}
