//! One table and one list of objects in the forms in which people, spreadsheets and other systems
//! save them: each gives the rows of the clean file, or a message that names the cause.

use crate::common::{of, refusal};
use std::fmt::Write as _;
use std::io::Cursor;
use wellhead_files::{Options, read};

const TABLE: &str = "id,shop,city,amount,price,day,paid
1,Nordlys,Tromsø,10,12.50,2024-03-01,true
2,Søstrene,Bergen,20,1034.25,2024-03-15,false
3,Café Zoë,Oslo,30,7.25,2024-04-02,true
4,\"Smith, Ltd\",Malmö,5,0.99,2024-12-24,true
";
const TYPES: &str =
    "id int, shop string, city string, amount int, price float, day timestamp, paid bool";

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// The table with another separator, without a quote where that needs none any more.
fn separated(by: &str) -> String {
    TABLE.replace("\"Smith, Ltd\"", "Smith# Ltd").replace(',', by).replace('#', ",")
}
fn utf16(text: &str, mark: bool) -> Vec<u8> {
    text.encode_utf16().skip(usize::from(!mark)).flat_map(u16::to_le_bytes).collect()
}
fn page(text: &str) -> Vec<u8> {
    text.chars().map(|c| u8::try_from(u32::from(c)).expect("a letter of Latin-1")).collect()
}

#[test]
fn a_table_in_other_forms_is_the_same_table() {
    let clean = of("t.csv", TABLE, "");
    assert_eq!(clean.0, TYPES);
    assert_eq!(clean.1[1], "2|Søstrene|Bergen|20|1034.25|2024-03-15T00:00:00|false");

    let euro = separated(";")
        .replace("12.50", "12,50")
        .replace("1034.25", "1034,25")
        .replace("7.25", "7,25")
        .replace("0.99", "0,99");
    let dates = |from: &str, to: &dyn Fn(&str, &str, &str) -> String| {
        ["2024-03-01", "2024-03-15", "2024-04-02", "2024-12-24"]
            .iter()
            .fold(from.to_owned(), |t, d| t.replace(d, &to(&d[..4], &d[5..7], &d[8..])))
    };
    let marked = |t: &str| format!("\u{feff}{t}");

    for (form, bytes) in [
        ("a byte-order mark", marked(TABLE).into_bytes()),
        ("UTF-16 of Windows", utf16(&marked(TABLE), true)),
        ("Unicode text of Excel", utf16(&marked(&separated("\t").replace('\n', "\r\n")), true)),
        ("lines of Windows", TABLE.replace('\n', "\r\n").into_bytes()),
        ("lines of old Macs", TABLE.replace('\n', "\r").into_bytes()),
        ("lines of both", TABLE.replacen('\n', "\r\n", 2).into_bytes()),
        ("no last line end", TABLE.trim_end().into()),
        ("empty lines", TABLE.replacen("\n2", "\n   \n\n2", 1).into_bytes()),
        ("semicolons", separated(";").into_bytes()),
        ("tabs", separated("\t").into_bytes()),
        ("pipes", separated("|").into_bytes()),
        ("a decimal comma", euro.clone().into_bytes()),
        ("thousands by points", euro.replace("1034", "1.034").into_bytes()),
        ("thousands by spaces", euro.replace("1034", "1\u{a0}034").into_bytes()),
        ("thousands by commas", TABLE.replace("1034.25", "\"1,034.25\"").into_bytes()),
        ("full-width digits", TABLE.replace("12.50", "１２．５０").into_bytes()),
        ("exponents", TABLE.replace("1034.25", "1.03425E+03").into_bytes()),
        ("currencies", TABLE.replace(",10,", ",$10,").replace(",20,", ",$20,").into_bytes()),
        ("dates with the day first", dates(TABLE, &|y, m, d| format!("{d}/{m}/{y}")).into_bytes()),
        (
            "dates with the month first",
            dates(TABLE, &|y, m, d| {
                format!("{}/{}/{y}", m.trim_start_matches('0'), d.trim_start_matches('0'))
            })
            .into_bytes(),
        ),
        ("dates with points", dates(TABLE, &|y, m, d| format!("{d}.{m}.{y}")).into_bytes()),
        ("dates with slashes", dates(TABLE, &|y, m, d| format!("{y}/{m}/{d}")).into_bytes()),
        (
            "names of months",
            dates(TABLE, &|y, m, d| {
                format!("{d} {} {y}", MONTHS[m.parse::<usize>().expect("a month") - 1])
            })
            .into_bytes(),
        ),
        ("a title", format!("Sales report,,,,,,\n,,,,,,\n{TABLE}").into_bytes()),
        ("remarks", format!("# Exported: 2015-04-21\n# Source: till\n{TABLE}").into_bytes()),
        ("names of groups", format!("Details,,,Values,,,\n{TABLE}").into_bytes()),
        ("a row of units", TABLE.replacen('\n', "\n,,,$,$,,\n", 1).into_bytes()),
        ("what Excel is told", format!("sep=,\n{TABLE}").into_bytes()),
        ("a code fence", format!("```csv\n{TABLE}```\n").into_bytes()),
        (
            "spaces around names and values",
            TABLE
                .replace(',', " , ")
                .replace("\"Smith ,  Ltd\"", "\"Smith, Ltd\"")
                .replace(" , \"", ",\"")
                .into_bytes(),
        ),
        ("a separator at each end", TABLE.replace('\n', ",\n").into_bytes()),
        ("rows of separators", format!("{TABLE},,,,,,\n,,,,,,\n").into_bytes()),
        ("words in capitals", TABLE.replace("true", "TRUE").replace("false", "FALSE").into_bytes()),
    ] {
        let got = of("t.csv", bytes, "");
        assert_eq!((&got.0, &got.1), (&clean.0, &clean.1), "{form}: {}", got.2);
    }
}

#[test]
fn an_encoding_is_marked_or_declared_and_never_guessed() {
    let late = format!("a,b\n{}é,1\n", format!("{},1\n", "x".repeat(9_000)).repeat(1_000));
    let late_json = format!(
        "{}{{\"a\":\"é\"}}",
        format!("{{\"a\":\"{}\"}}\n", "x".repeat(9_000)).repeat(1_000)
    );
    for (name, text, bytes, encoding, line) in [
        ("t.csv", TABLE, page(TABLE), "windows-1252", "line 2: "),
        ("t.csv", "n,dosé\n1,2\n", page("n,dosé\n1,2\n"), "latin1", "line 1: "),
        ("t.csv", TABLE, utf16(&format!("\u{feff}{TABLE}"), false), "utf-16le", "UTF-16"),
        ("t.csv", &late, page(&late), "cp1252", "line 1002: "),
        ("t.jsonl", OBJECTS, page(OBJECTS), "windows-1252", "line 1: "),
        ("t.jsonl", &late_json, page(&late_json), "cp1252", "line 1001: "),
        ("t.log", "a\n5 µg\n", page("a\n5 µg\n"), "windows-1252", "line 2: "),
    ] {
        let why = refusal(name, bytes.clone(), "");
        assert!(why.contains(line) && why.contains("option encoding"), "{why}");
        assert_eq!(of(name, bytes, &format!("encoding={encoding}")).1, of(name, text, "").1);
    }
    let marked = of("t.csv", format!("\u{feff}{TABLE}"), "encoding=windows-1252");
    assert_eq!(marked.1, of("t.csv", TABLE, "").1, "a mark decides");
    assert!(refusal("t.csv", page(TABLE), "encoding=euc-kr").contains("not valid EUC-KR"));
}

#[test]
fn errors_name_the_invalid_input() {
    for (form, text, says) in [
        (
            "a date of two meanings",
            "a,d\n1,01/02/2024\n2,03/04/2024\n",
            "d: text, since \"01/02/2024\" may begin with the day or with the month",
        ),
        (
            "a number of two meanings",
            "a;n\nx;1.234\ny;5.678\n",
            "n: text, since \"1.234\" may be 1234 or 1.234",
        ),
        (
            "a word among numbers",
            "a,n\nx,about 12\ny,13\nz,14\n",
            "n: text, since line 2 has \"about 12\"",
        ),
        (
            "a byte that does not belong",
            "a,b\nTroms\u{f8},1\n\u{c6}r\u{f8},2\n",
            "line 4: column \"a\": the byte 0xe9 is not valid UTF-8: name the file's encoding",
        ),
        (
            "a total",
            "a,n,m\n1,2,3\n4,5,6\nTotal,7,9\n",
            "totals: the last row, line 4, is left out",
        ),
        (
            "a separator too many",
            "a,n\nx,1\ny,2\nz,3,4\nw,5\n",
            "line 4: 3 fields where there are 2 columns",
        ),
        ("a cut row", "a,n,m\nx,1,2\ny,2,3\nz,3", "line 4: 2 fields where there are 3 columns"),
        (
            "whole numbers with a point",
            "a,n\nx,1.0\ny,2.0\n",
            "n: float, since the values have a decimal point; all are whole",
        ),
        (
            "days of a spreadsheet",
            "a,day\nx,45352\ny,45366\n",
            "day: int; a spreadsheet's day numbers? (excel)",
        ),
        ("a spreadsheet's error", "a,n\nx,1\ny,#DIV/0!\n", "n: \"#DIV/0!\" is read as null"),
    ] {
        let mut bytes = text.as_bytes().to_vec();
        if form.starts_with("a byte") {
            bytes.extend_from_slice(b"Caf\xe9,3\n");
        }
        let got = of("t.csv", bytes, "");
        assert!(got.2.contains(says), "{form}: {}", got.2);
    }
}

#[test]
fn every_guess_can_be_corrected() {
    let dates = "a,d\n1,01/02/2024\n2,03/04/2024\n";
    assert_eq!(of("t.csv", dates, "dates=dmy").1[0], "1|2024-02-01T00:00:00");
    assert_eq!(of("t.csv", dates, "dates=mdy").1[0], "1|2024-01-02T00:00:00");
    assert_eq!(of("t.csv", "a;n\nx;1.234\n", "decimal=,").1, ["x|1234"]);
    assert_eq!(of("t.csv", "a;n\nx;1.234\n", "decimal=.").1, ["x|1.234"]);
    assert_eq!(of("t.csv", "a;n\nx;1.234,50\n", "type=n=decimal(10,2)").1, ["x|1234.50"]);
    assert_eq!(of("t.csv", "a,b\nc,d\n", "header=no").1, ["a|b", "c|d"]);
    assert_eq!(of("t.csv", "a,b\nc,d\n", "header=no names=x,y").0, "x string, y string");
    assert_eq!(of("t.csv", "x\nx\na,b\n1,2\n", "skip=2").1, ["1|2"]);
    assert_eq!(of("t.csv", "a,day\n1,45352\n", "type=day=excel").1, ["1|2024-03-01T00:00:00"]);
    assert_eq!(of("t.csv", "a,zip\n1,0047\n2,12\n", "type=zip=int").1, ["1|47", "2|12"]);
    assert_eq!(of("t.csv", "a,b\n1,none given\n2,x\n", "").1[0], "1|none given");
    // As Spark and MySQL write quotes; others have such a backslash at the end of a folder's name.
    assert_eq!(of("t.csv", "a,b\n\"said \\\"x\\\", y\",1\nz,2\n", "").1[0], "said \"x\", y|1");
    assert_eq!(of("t.csv", "a,b\n\"C:\\x, y\\\",1\nz,2\n", "").1[0], "C:\\x, y\\|1");
    assert_eq!(of("t.csv", "'1','x, y'\n'2','it\\'s'\n", "header=no").1, ["1|x, y", "2|it's"]);
    let greek = encoding_rs::WINDOWS_1253.encode("Αθήνα,1\nΠάτρα,2\n").0.into_owned();
    assert_eq!(of("t.csv", greek, "encoding=windows-1253 header=no").1[0], "Αθήνα|1");
}

const OBJECTS: &str = r#"{"id":1,"shop":"Tromsø","price":12.5,"at":"2024-03-01T10:00:00Z","paid":true,"tags":["a"]}
{"id":2,"shop":"Bergen","price":1034.25,"at":"2024-03-15T10:00:00Z","paid":false,"tags":[]}
"#;

#[test]
fn objects_in_other_forms_are_the_same_objects() {
    let clean = of("o.jsonl", OBJECTS, "");
    assert_eq!(
        clean.0,
        "id int, shop string, price float, at timestamp, paid bool, tags list<string>"
    );
    assert_eq!(clean.1.len(), 2);

    let lines: Vec<&str> = OBJECTS.lines().collect();
    for (form, bytes) in [
        ("a byte-order mark", format!("\u{feff}{OBJECTS}").into_bytes()),
        ("UTF-16", utf16(&format!("\u{feff}{OBJECTS}"), true)),
        ("lines of Windows", OBJECTS.replace('\n', "\r\n").into_bytes()),
        ("lines of old Macs", OBJECTS.replace('\n', "\r").into_bytes()),
        ("an array", format!("[{}]", lines.join(",\n")).into_bytes()),
        (
            "an array over many lines",
            format!("[\n{}\n]\n", lines.join(",\n").replace(',', ",\n  ")).into_bytes(),
        ),
        ("one behind the other", OBJECTS.replace('{', "{\n").into_bytes()),
        ("a remark", format!("// exported\n{OBJECTS}").into_bytes()),
        ("a code fence", format!("```json\n{OBJECTS}```\n").into_bytes()),
        ("empty lines", OBJECTS.replace('\n', "\n  \n").into_bytes()),
        ("other offsets", OBJECTS.replace("T10:00:00Z", "T15:30:00+05:30").into_bytes()),
        ("exponents", OBJECTS.replace("1034.25", "1.03425E+03").into_bytes()),
    ] {
        let got = of("o.jsonl", bytes, "");
        assert_eq!((&got.0, &got.1), (&clean.0, &clean.1), "{form}: {}", got.2);
    }

    // NaN as Python writes it.
    let none = of("o.jsonl", OBJECTS.replace("12.5", "NaN").replace("1034.25", "-Infinity"), "");
    assert_eq!((none.1.len(), none.1[0].split('|').nth(2)), (2, Some("-")), "{}", none.2);

    let dates = of(
        "o.jsonl",
        OBJECTS
            .replace("2024-03-01T10:00:00Z", "01.03.2024")
            .replace("2024-03-15T10:00:00Z", "15.03.2024"),
        "",
    );
    assert!(
        dates.2.contains("at: text, since its dates are not written as 2024-01-31"),
        "{}",
        dates.2
    );

    let broken = of("o.jsonl", OBJECTS.replace("true,\"tags\":[\"a\"]}", "true,}"), "");
    assert!(broken.1.len() == 1 && broken.2.contains("line 1: "), "{}", broken.2);
}

/// A single-pass source is read to its end before any row is returned.
#[test]
fn a_strict_pipe_gives_no_row_before_a_bad_one() {
    let mut text = String::from("id,n\n");
    (0..30_000).for_each(|i| writeln!(text, "{i},{i}").expect("a text takes it"));
    let strict = Options::default();
    let mut whole = read("t.csv", Cursor::new(text.clone()), &strict).expect("a table");
    assert_eq!(
        std::iter::from_fn(|| whole.next_batch().expect("rows"))
            .map(|b| b.num_rows())
            .sum::<usize>(),
        30_000
    );
    let e = read("t.csv", Cursor::new(text + "x\n"), &strict).err().expect("a row of one field");
    assert!(e.message().contains("line 30002"), "{e}");
}

#[test]
fn compressed_files_are_read_transparently() {
    use std::io::Write;
    let clean = of("t.csv", TABLE, "");
    let mut gz = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gz.write_all(TABLE.as_bytes()).expect("memory");
    let gz = gz.finish().expect("memory");
    let mut bz = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::default());
    bz.write_all(TABLE.as_bytes()).expect("memory");

    let packed = [
        ("t.csv.gz", gz.clone()),
        ("two in one.csv.gz", [gz.clone(), Vec::new()].concat()),
        ("t.csv.zst", zstd::stream::encode_all(TABLE.as_bytes(), 1).expect("memory")),
        ("t.csv.bz2", bz.finish().expect("memory")),
        ("no ending", gz.clone()),
    ];
    for (name, bytes) in packed {
        let got = of(name, bytes, "");
        assert_eq!((&got.0, &got.1), (&clean.0, &clean.1), "{name}");
    }

    // The rows before the truncation are returned, then the error.
    let mut long = String::from("a,b\n");
    (0..200_000).for_each(|i| writeln!(long, "{i},{}", i * 7919 % 1000).expect("a text takes it"));
    let mut gz = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gz.write_all(long.as_bytes()).expect("memory");
    let gz = gz.finish().expect("memory");

    let cut = gz[..gz.len() / 2].to_vec();
    assert!(refusal("cut.csv.gz", cut.clone(), "").starts_with("cut.csv.gz: "));
    let lenient = Options { strict: false, ..Options::default() };
    let mut reader = read("cut.csv.gz", Cursor::new(cut), &lenient).expect("a head");
    let e = loop {
        match reader.next_batch() {
            Ok(Some(_)) => {}
            Ok(None) => panic!("a cut file has no end"),
            Err(e) => break e,
        }
    };
    assert!(
        reader.rows() > 50_000 && e.message().contains("cut off"),
        "{} rows, {e}",
        reader.rows()
    );
}

#[test]
fn odd_sizes() {
    assert_eq!(of("t.csv", "", "").1, [""; 0]);
    assert_eq!(of("t.jsonl", "\n\n", "").1, [""; 0]);
    assert_eq!(of("t.csv", "id,shop\n", "").0, "id string, shop string");
    assert_eq!(
        of("t.csv", "n\n1\n2\n", ""),
        (
            "n int".into(),
            vec!["1".into(), "2".into()],
            "header: the first row names the columns\n".into()
        )
    );
    let names: Vec<String> = (0..2_000).map(|i| format!("c{i}")).collect();
    let values: Vec<String> = (0..2_000).map(|i| i.to_string()).collect();
    let wide = of("t.csv", format!("{}\n{}\n", names.join(","), values.join(",")), "");
    assert_eq!(wide.1, [values.join("|")]);
    let cell = "x".repeat(10 << 20);
    let got = of("t.csv", format!("a,b\n1,\"{cell}\"\n2,y\n"), "");
    assert!(got.1[0].len() == cell.len() + 2 && got.1[1] == "2|y");
}
