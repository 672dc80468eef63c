//! `wellhead-tpch SCALE` writes `TABLE.tbl` and `NUMBER.sql` to the current directory.

use std::error::Error;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use tpchgen::distribution::Distributions;
use tpchgen::generators::{
    CustomerGenerator, LineItemGenerator, NationGenerator, OrderGenerator, PartGenerator,
    PartSuppGenerator, RegionGenerator, SupplierGenerator,
};
use tpchgen::q_and_a::queries::query;
use tpchgen::text::TextPool;

/// Comments are cut from this much text. The standard 300 MiB take too long in a debug build.
const TEXT_POOL_BYTES: i32 = 1 << 20;

fn main() -> Result<(), Box<dyn Error>> {
    let scale: f64 = std::env::args().nth(1).ok_or("usage: wellhead-tpch SCALE")?.parse()?;
    let words = Distributions::static_default();
    let text = TextPool::new(TEXT_POOL_BYTES, words);
    macro_rules! rows {
        ($generator:ident $(, $argument:expr)*) => {
            $generator::new_with_distributions_and_text_pool($($argument,)* words, &text).iter()
        };
    }
    write("region", rows!(RegionGenerator))?;
    write("nation", rows!(NationGenerator))?;
    write("part", rows!(PartGenerator, scale, 1, 1))?;
    write("supplier", rows!(SupplierGenerator, scale, 1, 1))?;
    write("partsupp", PartSuppGenerator::new_with_text_pool(scale, 1, 1, &text).iter())?;
    write("customer", rows!(CustomerGenerator, scale, 1, 1))?;
    write("orders", rows!(OrderGenerator, scale, 1, 1))?;
    write("lineitem", rows!(LineItemGenerator, scale, 1, 1))?;
    for number in 1..=22 {
        fs::write(format!("{number}.sql"), query(number).ok_or("a query is missing")?)?;
    }
    Ok(())
}

fn write(table: &str, mut rows: impl Iterator<Item = impl Display>) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(format!("{table}.tbl"))?);
    rows.try_for_each(|row| writeln!(file, "{row}"))?;
    file.flush()
}
