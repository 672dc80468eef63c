//! Files from open data portals, with titles, footnotes, null markers and nested row arrays.

use crate::common::{self, of};

#[test]
#[expect(clippy::too_many_lines, reason = "a table of cases")]
fn tables_of_offices() {
    for (name, text, columns, first, last, says) in [
        (
            "worldbank.csv",
            "\u{feff}\"Data Source\",\"World Development Indicators\",\r\n\r\n\"Last Updated \
             Date\",\"2024-03-28\",\r\n\r\n\"Country Name\",\"Country \
             Code\",\"1960\",\"1961\",\"2023\",\r\n\
             \"Aruba\",\"ABW\",\"\",\"\",\"3544707788.05664\",\r\n\
             \"Norway\",\"NOR\",\"5163271598.16156\",\"5632460936.54563\",\"593348591347.961\",\r\n",
            "Country Name string, Country Code string, 1960 float, 1961 float, 2023 float",
            "Aruba|ABW|-|-|3544707788.05664",
            "Norway|NOR|5163271598.16156|5632460936.54563|593348591347.961",
            "above the table: 2 rows, left out",
        ),
        (
            "eurostat.tsv",
            "unit,geo\\TIME_PERIOD\t2019 \t2020 \t2021 \r\nPC,AT\t4.8 \t6.0 \t6.2 \r\nPC,BE\t5.5 \
             \t: \t6.3 b\r\nPC,NO\t: \t4.6 \t4.4 \r\n",
            "unit,geo\\TIME_PERIOD string, 2019 float, 2020 float, 2021 string",
            "PC,AT|4.8|6.0|6.2",
            "PC,NO|-|4.6|4.4",
            "2021: text, since line 3 has \"6.3 b\"",
        ),
        (
            "census.csv",
            "\u{feff}GEO_ID,NAME,E1,M1\r\nGeography,Geographic Area \
             Name,Estimate!!Population,Margin of Error!!Population\r\n0500000US01001,\"Autauga \
             County, Alabama\",46500,123\r\n0500000US01003,\"Baldwin County, \
             Alabama\",187000,211\r\n",
            "GEO_ID string, NAME string, E1 int, M1 int",
            "0500000US01001|Autauga County, Alabama|46500|123",
            "0500000US01003|Baldwin County, Alabama|187000|211",
            "units: the row below the header is left out",
        ),
        (
            "statbank.csv",
            "\"07459: People by region and year\"\r\n\r\n\"region\";\"People 2022\";\"People \
             2023\"\r\n\"3101 Halden\";31373;31935\r\n\"5501 Tromsø\";77544;77992\r\n\"2100 \
             Svalbard\";..;.\r\n\r\n\"Source: the office\"\r\n",
            "region string, People 2022 int, People 2023 int",
            "3101 Halden|31373|31935",
            "2100 Svalbard|-|-",
            "line 8: 1 field where there are 3 columns (Source: the office)",
        ),
        (
            "genesis.csv",
            "Table: 12411-0015\nPeople: districts, \
             day\nUpdated\n;;31.12.2021;31.12.2022\n01001;Flensburg, town;91113;92550\n01002;Kiel, \
             capital;246243;247717\n03000;Old ones;-;-\n__________\nAs of: 28.03.2024 / 10:00:00\n",
            "column1 string, column2 string, 31.12.2021 int, 31.12.2022 int",
            "01001|Flensburg, town|91113|92550",
            "03000|Old ones|-|-",
            "line 8: 1 field where there are 4 columns (__________)",
        ),
        (
            "communes.csv",
            "code;commune;population;surface;updated\r\n\
             01001;L'Abergement;832;15,95;01/01/2024\r\n2A004;Ajaccio;73 \
             822;82,03;15/01/2024\r\n",
            "code string, commune string, population int, surface float, updated timestamp",
            "01001|L'Abergement|832|15.95|2024-01-01T00:00:00",
            "2A004|Ajaccio|73822|82.03|2024-01-15T00:00:00",
            "decimal sign: comma",
        ),
        (
            "weather.csv",
            "latitude,longitude,elevation,zone\n59.91,10.75,14.0,GMT\n\ntime,temperature \
             (°C)\n2024-01-01T00:00,1.2\n2024-01-01T01:00,1.0\n2024-01-01T02:00,0.7\n",
            "time timestamp, temperature (°C) float",
            "2024-01-01T00:00:00|1.2",
            "2024-01-01T02:00:00|0.7",
            "above the table: 2 rows, left out",
        ),
        (
            "spend.csv",
            "Department,Date,Supplier,Amount,,\r\nHome Office,01/02/2024,\"Capgemini, \
             UK\",\"£1,234,567.89\",,\r\nHome \
             Office,28/02/2024,Refund,\"-£5,000.00\",,\r\n,,,,,\r\n,,,,,\r\n",
            "Department string, Date timestamp, Supplier string, Amount float",
            "Home Office|2024-02-01T00:00:00|Capgemini, UK|1234567.89",
            "Home Office|2024-02-28T00:00:00|Refund|-5000.0",
            "Amount: the sign £ is left out",
        ),
        (
            "cases.csv",
            "Province,Country,Lat,1/22/20,1/23/20\n,Afghanistan,33.93911,0,1\n\
             Hubei,China,30.9756,444,549\n",
            "Province string, Country string, Lat float, 1/22/20 int, 1/23/20 int",
            "-|Afghanistan|33.93911|0|1",
            "Hubei|China|30.9756|444|549",
            "header: the first row names the columns",
        ),
        (
            "incidents.csv",
            "ID,Date,Fee,Arrest,Place,Zip\n10001,01/02/2024 12:00:00 \
             AM,\"$1,200.00\",true,\"(41.8, -87.6)\",02134\n10002,01/15/2024 03:30:00 \
             PM,$15.50,false,\"(41.9, -87.7)\",60601\n",
            "ID int, Date timestamp, Fee float, Arrest bool, Place string, Zip string",
            "10001|2024-01-02T00:00:00|1200.0|true|(41.8, -87.6)|02134",
            "10002|2024-01-15T15:30:00|15.5|false|(41.9, -87.7)|60601",
            "Fee: the sign $ is left out",
        ),
    ] {
        let got = of(name, text, "");
        assert_eq!(got.0, columns, "{name}: {}", got.2);
        assert_eq!(
            (got.1.first().map(String::as_str), got.1.last().map(String::as_str)),
            (Some(first), Some(last)),
            "{name}: {}",
            got.2
        );
        assert!(got.2.contains(says), "{name}: {}", got.2);
    }
}

#[test]
fn rows_within_an_api_response() {
    let rows = r#"[{"id":1,"city":"Oslo"},{"id":2,"city":"Tromsø"}]"#;
    for (text, path) in [
        (
            format!(
                r#"{{"success":true,"result":{{"fields":[{{"id":"id"}}],"records":{rows},"total":2}}}}"#
            ),
            "result.records",
        ),
        (
            format!(
                "{{\n \"meta\": {{\"limit\": 2}},\n \"results\": {}\n}}\n",
                rows.replace(',', ",\n  ")
            ),
            "results",
        ),
        (format!(r#"{{"type":"FeatureCollection","features":{rows}}}"#), "features"),
    ] {
        let got = of("answer.json", text.as_str(), "");
        assert_eq!(
            (got.0.as_str(), got.1),
            ("id int, city string", vec!["1|Oslo".to_owned(), "2|Tromsø".to_owned()]),
            "{path}"
        );
        assert!(got.2.contains(&format!("the elements of \"{path}\"")), "{}", got.2);
        // With an explicit option, the object itself is one row.
        assert_eq!(of("answer.json", text.as_str(), "member=none").1.len(), 1, "{path}");
    }
    let lists = r#"{"meta":{},"data":[["a",1],["b",2]]}"#;
    assert_eq!(of("lists.json", lists, "").1.len(), 1);
    let got = of("lists.json", lists, "member=data");
    assert_eq!(
        (got.0.as_str(), got.1),
        ("value json", vec![r#"["a",1]"#.to_owned(), r#"["b",2]"#.to_owned()])
    );
}

#[test]
fn names_that_are_wrong() {
    for (name, text, says) in [
        ("t.json", "a,b\n1,2\n3,4\n", "format: csv, although its name says json"),
        ("t.parquet", "a,b\n1,2\n3,4\n", "format: csv, although its name says parquet"),
        (
            "t.csv",
            "{\"a\":1,\"b\":2}\n{\"a\":3,\"b\":4}\n",
            "format: json, although its name says csv",
        ),
    ] {
        let got = of(name, text, "");
        assert_eq!(
            (got.0.as_str(), got.1),
            ("a int, b int", vec!["1|2".to_owned(), "3|4".to_owned()]),
            "{name}"
        );
        assert!(got.2.contains(says), "{name}: {}", got.2);
    }
}

fn strict_error(name: &str, text: &str, options: &str) -> Option<String> {
    let options = common::options(&format!("strict=yes {options}"));
    let reader =
        wellhead_files::Reader::from_reader(name, std::io::Cursor::new(text.to_owned()), &options);
    reader.err().map(|e| e.message().to_owned())
}

#[test]
fn strict_refuses_a_lossy_guess_until_it_is_confirmed() {
    for (text, rows, message, confirmation) in [
        ("Sales\n\nMarch\n\na,b\n1,2\n3,4\n", "1|2 3|4", "\"Sales\" on (skip 3)", "skip=3"),
        ("Sales,\r\n,\r\na,b\r\n1,2\r\n", "1|2", "(skip 2)", "skip=2"),
        ("# x, y, z\na,b\n1,2\n3,4\n", "1|2 3|4", "above the table", "comment=#"),
        ("a,b\n,kg\nx,1\ny,2\n", "x|1 y|2", "below the header", "units=yes"),
        ("a,b\nx,1,2\ny,3,4\n", "x|1|2 y|3|4", "moved right", "names=id,a,b"),
        ("a,b\nx,1,2\nx,3,4\n", "x|1|2 x|3|4", "later rows 3", "names=a,b,c"),
        ("a,b\nx,1\ny,2,p\nz,3,q\n", "x|1|- y|2|p z|3|q", "later rows 3", "names=a,b,c"),
        ("a,b\nx,1\ny,2,p,5\nz,3,q,6\n", "x|1|-|- y|2|p|5 z|3|q|6", "rows 4", "names=a,b,c,d"),
        ("a,b\nx,k\ny,l,p\nz,m,q\n", "x|k|- y|l|p z|m|q", "later rows 3", "names=a,b,c header=1"),
        ("a,b\nx,k\ny,l\n", "x|k y|l", "header: the first row", "header=yes"),
        ("a,b\nx,k\ny,l\n", "x|k y|l", "header: the first row", "type=a=string"),
        ("k,n\nx,1\ny,2\nTotal,3\n", "x|1 y|2", "totals: the last row, line 4", "totals=yes"),
        ("k;n\n1;0,5\n2;1,25\nGrand total:;1,75\n", "1|0.5 2|1.25", "totals", "totals=yes"),
        ("k,n\nx,1\nSum x,1\ny,2\nSUM,3\n", "x|1 Sum x|1 y|2", "totals", "totals=yes"),
        ("x,1\ny,2,p\nz,3,q\n", "x|1|- y|2|p z|3|q", "later rows 3", "names=a,b,c"),
        (r#"{"rows":[{"a":1},{"a":2}],"more":[{"a":3}]}"#, "1 2", "not read", "member=rows"),
        (r#"{"id":7,"items":[{"a":1},{"a":2},{"a":3}]}"#, "1 2 3", "not read", "member=items"),
    ] {
        let got = of("t.csv", text, "");
        assert_eq!(got.1.join(" "), rows, "{text}");
        assert!(got.2.contains(message), "{text}: {}", got.2);
        assert!(strict_error("t.csv", text, "").is_some_and(|e| e.contains(message)), "{text}");
        assert_eq!(of("t.csv", text, &format!("strict=yes {confirmation}")).1, got.1, "{text}");
    }
    assert_eq!(of("t.csv", "a,b\n,kg\nx,1\ny,2\n", "units=no header=yes").1.len(), 3);
    assert_eq!(of("t.csv", "a,b\nx,1,2\ny,3,4\n", "skip=0").0, "a string, b int, column3 int");
}

#[test]
fn strict_accepts_an_array_in_an_object_unless_data_is_omitted() {
    let rows = r#"[{"a":"first"},{"a":"second"}]"#;
    for (text, has_metadata) in [
        (r#"{"orders":@}"#, false),
        (r#"{"x":{"y.z":@}}"#, false),
        (r#"{"type":"FeatureCollection","features":@,"bbox":[1,2,3,4]}"#, true),
        (r#"{"total":2,"rows":@,"next":"\"[{"}"#, true),
    ] {
        let got = of("t.json", text.replace('@', rows), "strict=yes");
        assert_eq!((got.1.len(), got.2.contains("not read")), (2, has_metadata), "{text}");
    }
    // The other array is beyond the sample.
    let many = vec![format!(r#"{{"a":"{}"}}"#, "x".repeat(10_000)); 850].join(",");
    let text = format!(r#"{{"orders":[{many}],"refunds":{rows}}}"#);
    assert!(strict_error("t.json", &text, "").is_some_and(|e| e.contains("other data")));
}

#[test]
fn rows_that_gain_a_field_are_all_read() {
    for short in [1, 2, 48, 49, 50, 120] {
        let got =
            of("t.csv", format!("a,b\n{}{}", "x,1\n".repeat(short), "y,2,z\n".repeat(200)), "");
        assert_eq!((got.0.as_str(), got.1.len()), ("a string, b int, column3 string", short + 200));
    }
}

#[test]
fn harmless_layouts_pass_strict() {
    for (text, options, rows) in [
        ("a,b\n1,2,\n3,4,\n", "", &["1|2", "3|4"][..]),
        ("sep=;\n;\na;b\n1;2\n", "", &["1|2"]),
        (",name\n0,x\n1,y\n", "header=yes", &["0|x", "1|y"]),
        ("name\nx\ny;z\n", "header=yes", &["x", "y;z"]),
        ("1,,\n2,3,4\n5,6,7\n", "", &["1|-|-", "2|3|4", "5|6|7"]),
        (
            "a, b, n\nx, \"1 St, Leeds\", 1\ny, \"2, York\", 2\n",
            "",
            &["x|1 St, Leeds|1", "y|2, York|2"],
        ),
        ("a; n\n  \"x; y, z\" ; 1\nw; 2\nv; 3\n", "", &["x; y, z|1", "w|2", "v|3"]),
        ("n, a\n1, \"x,\ny, \"\"z\"\"\"\n2, \"\"\n", "", &["1|x,\ny, \"z\"", "2|"]),
        ("n, a\n1, \"Hi\" he said\n2, \"x, y\"\n", "", &["1|\"Hi\" he said", "2|x, y"]),
        ("n,a\n1,\"x, \"\"y\"\"\"\n", "", &["1|x, \"y\""]),
        ("n,a\n# 5,\"\n1,\"x\n# y\"\n#\n2,#z\n# end", "comment=#", &["1|x\n# y", "2|#z"]),
        ("k,n\nShell,1\nBP,2\nTotal,5\n", "", &["Shell|1", "BP|2", "Total|5"]),
        ("k,n\nShell,1\nBP,2\nTotal,3\n", "totals=no", &["Shell|1", "BP|2", "Total|3"]),
        ("k,v\n1,1.10\n2,1.1\n3,2\n", "", &["1|1.10", "2|1.1", "3|2"]),
        ("k,version\n1,1.10\n2,1.9\n", "", &["1|1.10", "2|1.9"]),
        ("k,price\n1,1.10\n2,1.9\n", "", &["1|1.1", "2|1.9"]),
        ("k,v\n1,1.10\n2,1.1\n3,-0.125\n", "", &["1|1.1", "2|1.1", "3|-0.125"]),
        ("n,price\n1,$5\n2,€5\n", "", &["1|$5", "2|€5"]),
    ] {
        assert_eq!(of("t.csv", text, &format!("strict=yes {options}")).1, rows, "{text}");
    }
}

#[test]
fn the_default_refuses_an_invalid_value_wherever_it_is() {
    let amounts = |odd: &str| format!("{}{{\"n\":{odd}}}\n", "{\"n\":10}\n".repeat(30));
    for (name, text, options, message) in [
        ("t.csv", "a,b\nx,1\ny,2,3\nz,4\n".to_owned(), "", "line 3: 3 fields"),
        ("t.csv", "a,b\nx,y\na,b\nz,w\n".to_owned(), "header=yes", "line 3: it repeats the header"),
        ("t.csv", "a,b\nx,1\ny,z\n".to_owned(), "type=b=int", "line 3: column \"b\""),
        ("t.csv", format!("a,b\n{}y,tbd\n", "x,1\n".repeat(1_500)), "", "line 1502: column \"b\""),
        ("t.json", amounts("\"tbd\""), "", "line 31: field \"n\""),
        ("t.json", amounts("\"0047\""), "", "line 31: field \"n\""),
        ("t.json", amounts("1,"), "", "line 31: "),
        ("t.json", amounts("-Infinity"), "", "line 31"),
        ("t.json", amounts("1.5"), "type=n=int", "line 31: field \"n\""),
    ] {
        let why = common::refusal(name, text, options);
        assert!(why.contains(message) && why.contains("strict=false"), "{why}");
    }
    for (odd, options, last) in [("\"1250\"", "", "1250"), ("\"12.5\"", "type=n=float", "12.5")] {
        assert_eq!(of("t.json", amounts(odd), &format!("strict=yes {options}")).1[30], last);
    }
}

#[test]
fn comment_lines_affect_neither_types_nor_line_numbers() {
    let text = "a,b\n# first\n1,2\n# second\n3,4\n5\n6,7\n";
    let got = of("t.csv", text, "");
    assert_eq!(got.0, "a int, b int");
    assert!(got.2.contains("line 2: ") && got.2.contains("option comment"), "{}", got.2);
    assert!(strict_error("t.csv", text, "comment=#").is_some_and(|e| e.contains("line 6: ")));
}

#[test]
fn the_unit_of_a_numeric_timestamp_is_shown_and_can_be_set() {
    let text = "at\n1700000000\n";
    assert!(of("t.csv", text, "type=at=timestamp").2.contains("at: seconds since 1970"));
    assert_eq!(of("t.csv", text, "type=at=timestamp time_unit=ms").1, ["1970-01-20T16:13:20"]);
    assert!(strict_error("t.csv", "at\n20240131\n", "type=at=timestamp").is_some());
    assert!(strict_error("t.csv", text, "time_unit=s").is_some_and(|e| e.contains("needs")));
}

/// XlsxWriter wrote 1234.5 with the formats `G/標準`, `Geral`, `#,##0.00 EUR`, `#,##0.00 GBP`,
/// `0 kg` and `yyyy-mm-dd`.
#[test]
fn letters_in_a_number_format_make_no_date() {
    let got = of("t.xlsx", include_bytes!("../../vectors/number-formats.xlsx"), "");
    assert_eq!(got.1, ["1234.5|1234.5|1234.5|1234.5|1234.5|1903-05-18T12:00:00"]);
}

/// Written by openpyxl in the 1904 date system: an empty sheet, "Sales" from B2 on, and "Notes".
const WORKBOOK: &[u8] = include_bytes!("../../vectors/openpyxl.xlsx");

#[test]
fn a_workbook_keeps_the_types_of_its_cells() {
    let got = of("no extension", WORKBOOK, "");
    assert_eq!(
        got.0,
        "id int, code string, price float, at timestamp, took string, paid bool, note string"
    );
    assert_eq!(
        got.1,
        [
            "1|1.10|1.234|2024-03-01T00:00:00|10:30:00|true|Tromsø, \"N\"\nC:\\",
            "2|12|-|9999-12-31T23:59:58.500|36:00:00|false|-",
            "3|7|-|-|-|-|-",
        ]
    );
    for message in ["not read: \"Notes\"", "(skip 3)", "stored as text", "first in row 7"] {
        assert!(got.2.contains(message), "{message}: {}", got.2);
    }
    assert_eq!(of("t.xlsx", WORKBOOK, "sheet=sales skip=3").1, got.1);
    assert_eq!(of("t.xlsx", WORKBOOK, "sheet=3").1, ["5"]);
    assert_eq!(of("t.xlsx", WORKBOOK, "sheet=1").1, [""; 0]);
    for (bytes, options, message) in [
        (WORKBOOK, "strict=yes skip=3", "option sheet"),
        (WORKBOOK, "strict=yes sheet=sales skip=3", "without a stored result"),
        (WORKBOOK, "sheet=Sale", "among \"Empty\", \"Sales\", \"Notes\""),
        (&WORKBOOK[..2000], "", "not a complete zip"),
    ] {
        let reader =
            wellhead_files::Reader::from_reader("t.xlsx", bytes, &common::options(options));
        assert!(reader.is_err_and(|e| e.message().contains(message)), "{message}");
    }
}
