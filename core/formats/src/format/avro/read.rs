//! Decodes Avro into columns in one pass, following a plan built from the schema and the requested
//! fields.

mod columnar;
mod typed;

use super::resolve::resolve;
use super::schema::{Id, Node, Schema};
use super::{AvroHeader, AvroOptions, DEPTH_MAX, single_object};
use crate::format::rows::RowBuilder;
use crate::format::{Column, Decoded, Decoder, frame, json, text, write_base64};
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};
use wellhead_expr::{calendar, decimal};

/// How to decode one value.
enum ReadPlan {
    Skip(Id),
    Column(usize, Id),
    /// A record's fields in the writer's order. If the record is null, all of them are.
    Record(Vec<ReadPlan>),
    /// A record that is requested both as a column and by its fields.
    Both(Box<ReadPlan>, Box<ReadPlan>),
}

/// A resolved writer schema and its read plan.
struct WriterPlan {
    id: Option<u32>,
    schema: Schema,
    plan: ReadPlan,
}

pub(crate) struct AvroDecoder {
    sources: Vec<WriterPlan>,
    fields: Vec<Field>,
    head: AvroHeader,
}

impl AvroDecoder {
    pub fn new(options: &AvroOptions, fields: &[Field]) -> Result<AvroDecoder> {
        let schema = Schema::parse(&options.schema)?;
        let own = root(&schema, fields, true)?;
        let mut sources = Vec::with_capacity(options.writers.len() + 1);
        for w in &options.writers {
            let mut resolved = resolve(&Schema::parse(&w.schema)?, &schema)?;
            resolved.apply_framing(options.head);
            let plan = root(&resolved, fields, false)?;
            sources.push(WriterPlan { id: w.id, schema: resolved, plan });
        }
        let alone = sources.is_empty();
        if !alone && options.head == AvroHeader::None {
            if sources.len() > 1 {
                return Err(Error::invalid_arg(format!(
                    "unframed Avro does not identify which of {} schemas wrote a record: give \
                     one writer schema, or set framed or single_object",
                    sources.len()
                )));
            }
        } else if alone || options.schema_id.is_some() || options.head == AvroHeader::SingleObject {
            let mut schema = schema;
            schema.apply_framing(options.head);
            sources.push(WriterPlan { id: options.schema_id, schema, plan: own });
        }
        if let (AvroHeader::Confluent, false, Some(w)) =
            (options.head, alone, sources.iter().position(|s| s.id.is_none()))
        {
            return Err(Error::invalid_arg(format!(
                "writer schema {w} has no id, which framed records need to refer to it"
            )));
        }
        Ok(AvroDecoder { sources, fields: fields.to_vec(), head: options.head })
    }
    /// Shows logical types inside json columns as text.
    pub(super) fn with_logical_json(mut self) -> AvroDecoder {
        self.sources.iter_mut().for_each(|s| s.schema.logical_json = true);
        self
    }
    /// The top-level timestamp columns that lose sub-millisecond digits.
    pub(super) fn truncated_timestamps(&self) -> Vec<&str> {
        let Some(WriterPlan { schema, plan: ReadPlan::Record(plan), .. }) = self.sources.first()
        else {
            return Vec::new();
        };
        let one = |p: &ReadPlan| match p {
            ReadPlan::Column(i, id)
                if self.fields[*i].ty == Type::Timestamp && schema.is_sub_millisecond(*id) =>
            {
                Some(self.fields[*i].name.as_str())
            }
            _ => None,
        };
        plan.iter().filter_map(one).collect()
    }
    fn decode_rows(&self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut rows = RowBuilder::new(&self.fields, payloads.len());
        for p in payloads {
            let outcome = p.map_or(Ok(()), |p| self.row(p, &mut rows));
            rows.end(outcome);
        }
        rows.finish()
    }
    /// The writer schema of a payload, and the record behind its frame.
    fn strip_frame<'a>(&self, payload: &'a [u8]) -> Result<(&WriterPlan, &'a [u8]), String> {
        match self.head {
            AvroHeader::None => Ok((&self.sources[0], payload)),
            AvroHeader::Confluent => self.framed(payload),
            AvroHeader::SingleObject => self.single(payload),
        }
    }
    fn row(&self, payload: &[u8], rows: &mut RowBuilder) -> Result<(), String> {
        let (source, record) = self.strip_frame(payload)?;
        let mut c = Cursor::new(&source.schema, record);
        field(&mut c, &source.plan, source.schema.root, &mut rows.columns)?;
        if c.at < record.len() {
            return Err(format!(
                "{} bytes follow the record: another schema may have written it",
                record.len() - c.at
            ));
        }
        Ok(())
    }
    /// Decodes the first of several concatenated, unframed records, and returns its length.
    pub(super) fn read_first(
        &self,
        records: &[u8],
        rows: &mut RowBuilder,
    ) -> Result<usize, String> {
        let source = &self.sources[0];
        let mut c = Cursor::new(&source.schema, records);
        field(&mut c, &source.plan, source.schema.root, &mut rows.columns)?;
        Ok(c.at)
    }
    fn framed<'a>(&self, payload: &'a [u8]) -> Result<(&WriterPlan, &'a [u8]), String> {
        let (id, record) = frame::open(payload)?;
        if let [WriterPlan { id: None, .. }] = self.sources[..] {
            return Ok((&self.sources[0], record));
        }
        let found = self.sources.iter().find(|s| s.id == Some(id));
        let known = || {
            self.sources
                .iter()
                .filter_map(|s| s.id)
                .map(|i| i.to_string())
                .collect::<Vec<_>>()
                .join(" or ")
        };
        found
            .map(|s| (s, record))
            .ok_or_else(|| format!("written with schema {id}, expected {}", known()))
    }
    fn single<'a>(&self, payload: &'a [u8]) -> Result<(&WriterPlan, &'a [u8]), String> {
        let Some((head, record)) = payload
            .split_first_chunk::<10>()
            .filter(|(head, _)| head.starts_with(&single_object::MAGIC))
        else {
            return Err("the record lacks the header of Avro's single-object encoding".to_owned());
        };
        let of = u64::from_le_bytes(*head.last_chunk().expect("8 of 10 bytes"));
        let found = self.sources.iter().find(|s| s.schema.fingerprint == of);
        found.map(|s| (s, record)).ok_or_else(|| {
            format!("written with an unknown schema, whose fingerprint is {of:016x}")
        })
    }
}

fn record(c: &mut Cursor, plan: &[ReadPlan], id: Id, columns: &mut [Column]) -> Result<(), String> {
    let names = c.schema.record(id).unwrap_or_default();
    for (p, (name, id)) in plan.iter().zip(names) {
        let what = || {
            if name.is_empty() { "a skipped field".to_owned() } else { format!("field \"{name}\"") }
        };
        field(c, p, *id, columns).map_err(|e| format!("{}: {e}", what()))?;
    }
    Ok(())
}
fn field(c: &mut Cursor, plan: &ReadPlan, id: Id, columns: &mut [Column]) -> Result<(), String> {
    match plan {
        ReadPlan::Skip(id) => c.skip(*id, 0),
        ReadPlan::Column(i, id) => c.read(*id, &mut columns[*i], 0),
        ReadPlan::Record(within) => {
            let (schema, mut id) = (c.schema, id);
            loop {
                match schema.node(id) {
                    Node::Union(_) => id = c.branch(id)?.1,
                    Node::Null => return Ok(()),
                    Node::Never(why) => return Err(why.clone()),
                    Node::Default(bytes, of) => {
                        return field(&mut Cursor::new(schema, bytes), plan, *of, columns);
                    }
                    _ => return record(c, within, id, columns),
                }
            }
        }
        ReadPlan::Both(whole, within) => {
            let at = c.at;
            field(c, whole, id, columns)?;
            c.at = at;
            field(c, within, id, columns)
        }
    }
}

/// Plans a whole schema. `own` marks the reader schema, against which column types are checked.
fn root(schema: &Schema, fields: &[Field], own: bool) -> Result<ReadPlan> {
    if schema.record(schema.root).is_some() {
        let mut found = vec![false; fields.len()];
        let plan = plan(schema, schema.root, "", fields, &mut found, own)?;
        return match found.iter().position(|f| !f) {
            Some(i) => Err(schema.unknown_field(&fields[i].name)?),
            None => Ok(ReadPlan::Record(plan)),
        };
    }
    match fields {
        [] => Ok(ReadPlan::Skip(schema.root)),
        [f] if own && !schema.can_read(schema.root, &f.ty) => {
            Err(schema.type_mismatch(schema.root, f))
        }
        [_] => Ok(ReadPlan::Column(0, schema.root)),
        _ => Err(super::single_value_error(fields)),
    }
}

fn plan(
    schema: &Schema,
    record: Id,
    prefix: &str,
    fields: &[Field],
    found: &mut [bool],
    own: bool,
) -> Result<Vec<ReadPlan>> {
    let mut out = Vec::new();
    for (name, id) in schema.record(record).unwrap_or_default() {
        if name.is_empty() {
            out.push(ReadPlan::Skip(*id));
            continue;
        }
        let name = format!("{prefix}{name}");
        let whole = fields.iter().position(|f| f.name == name);
        if let Some(i) = whole {
            if own && !schema.can_read(*id, &fields[i].ty) {
                return Err(schema.type_mismatch(*id, &fields[i]));
            }
            found[i] = true;
        }
        let inner = format!("{name}.");
        let within =
            if schema.record(*id).is_some() && fields.iter().any(|f| f.name.starts_with(&inner)) {
                Some(ReadPlan::Record(plan(schema, *id, &inner, fields, found, own)?))
            } else {
                None
            };
        out.push(match (whole.map(|i| ReadPlan::Column(i, *id)), within) {
            (Some(w), Some(n)) => ReadPlan::Both(Box::new(w), Box::new(n)),
            (Some(p), None) | (None, Some(p)) => p,
            (None, None) => ReadPlan::Skip(*id),
        });
    }
    Ok(out)
}

impl Decoder for AvroDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        match columnar::decode(self, payloads) {
            Some(columns) => Decoded { columns, bad: Vec::new(), stop: None },
            None => self.decode_rows(payloads),
        }
    }
}

struct Cursor<'a> {
    schema: &'a Schema,
    bytes: &'a [u8],
    at: usize,
    /// The array and map elements so far. Without a bound, zero-byte elements would let a short
    /// payload loop for a long time.
    elements: u64,
}

impl<'a> Cursor<'a> {
    fn new(schema: &'a Schema, bytes: &'a [u8]) -> Cursor<'a> {
        Cursor { schema, bytes, at: 0, elements: 0 }
    }
    fn take(&mut self, n: usize) -> Result<&'a [u8], String> {
        let rest = &self.bytes[self.at..];
        let Some(part) = rest.get(..n) else {
            return Err(format!(
                "ends too early: expected {n} bytes at byte {}, but {} remain",
                self.at,
                rest.len()
            ));
        };
        self.at += n;
        Ok(part)
    }
    fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        Ok(self.take(N)?.try_into().expect("as many bytes as were taken"))
    }
    /// Reads a zigzag varint.
    fn long(&mut self) -> Result<i64, String> {
        let mut x: u64 = 0;
        for shift in (0..64).step_by(7) {
            let b = self.take(1)?[0];
            if shift == 63 && b > 1 {
                break;
            }
            x |= u64::from(b & 0x7f) << shift;
            if b & 0x80 == 0 {
                return Ok((x >> 1) as i64 ^ -((x & 1) as i64));
            }
        }
        Err(format!("a number of more than 64 bits before byte {}", self.at))
    }
    fn int(&mut self) -> Result<i64, String> {
        let x = self.long()?;
        i32::try_from(x)
            .map(i64::from)
            .map_err(|_| format!("{x} does not fit the schema's int of 32 bits"))
    }
    fn prefixed(&mut self) -> Result<&'a [u8], String> {
        let n = self.long()?;
        let n =
            usize::try_from(n).map_err(|_| format!("invalid length {n} at byte {}", self.at))?;
        self.take(n)
    }
    /// Reads the content of a bytes-like node.
    fn content(&mut self, node: &Node) -> Result<&'a [u8], String> {
        match node {
            Node::Fixed(n) | Node::Decimal { size: Some(n), .. } => self.take(*n),
            Node::Rest => Ok(self.rest()),
            _ => self.prefixed(),
        }
    }
    fn bool(&mut self) -> Result<bool, String> {
        match self.take(1)?[0] {
            b @ (0 | 1) => Ok(b == 1),
            b => Err(format!("invalid boolean {b}: expected 0 or 1")),
        }
    }
    fn text(&mut self) -> Result<&'a str, String> {
        std::str::from_utf8(self.prefixed()?).map_err(|e| super::super::not_utf8(&e))
    }
    fn symbol(&mut self, symbols: &'a [String]) -> Result<&'a str, String> {
        let i = self.int()?;
        let symbol = usize::try_from(i).ok().and_then(|i| symbols.get(i));
        symbol
            .map(String::as_str)
            .ok_or_else(|| format!("enum symbol {i} of {} is out of range", symbols.len()))
    }
    fn resolved_symbol(
        &mut self,
        symbols: &'a [Result<String, String>],
    ) -> Result<&'a str, String> {
        let i = self.int()?;
        let symbol = usize::try_from(i)
            .ok()
            .and_then(|i| symbols.get(i))
            .ok_or_else(|| format!("enum symbol {i} of {} is out of range", symbols.len()))?;
        symbol.as_deref().map_err(Clone::clone)
    }
    fn rest(&mut self) -> &'a [u8] {
        let rest = &self.bytes[self.at..];
        self.at = self.bytes.len();
        rest
    }
    /// Reads a union's branch index, and returns it with the branch's node.
    fn branch(&mut self, id: Id) -> Result<(usize, Id), String> {
        let Node::Union(branches) = self.schema.node(id) else {
            unreachable!("the caller saw a union")
        };
        let i = self.long()?;
        let branch = usize::try_from(i).ok().and_then(|i| Some((i, *branches.get(i)?)));
        branch.ok_or_else(|| format!("union branch {i} of {} is out of range", branches.len()))
    }
    /// Reads a block's element count; zero ends the array. A negative count is followed by the
    /// block's size in bytes.
    fn block(&mut self) -> Result<u64, String> {
        let n = self.long()?;
        if n < 0 {
            self.long()?;
        }
        self.elements = self.elements.saturating_add(n.unsigned_abs());
        if self.elements > self.bytes.len() as u64 {
            return Err(format!(
                "the record declares {} elements in {} bytes",
                self.elements,
                self.bytes.len()
            ));
        }
        Ok(n.unsigned_abs())
    }
    fn millis(&mut self, node: &Node) -> Result<i64, String> {
        Ok(match node {
            Node::Date => self.int()? * 86_400_000,
            Node::Time(per_ms) => self.long()?.div_euclid(*per_ms),
            _ => unreachable!("the caller saw a time"),
        })
    }
    /// Appends a timestamp as text, at full precision.
    fn write_timestamp(&mut self, node: &Node, to: &mut Vec<u8>) -> Result<(), String> {
        let Node::Time(per_ms) = node else {
            calendar::write(self.millis(node)?, to);
            return Ok(());
        };
        let x = self.long()?;
        calendar::write(x.div_euclid(*per_ms), to);
        if *per_ms > 1 {
            to.pop();
            let digits = per_ms.ilog10() as usize;
            to.extend_from_slice(format!("{:0digits$}Z", x.rem_euclid(*per_ms)).as_bytes());
        }
        Ok(())
    }
    /// Reads a big-endian two's complement integer of any width.
    fn unscaled_decimal(&mut self, size: Option<usize>) -> Result<i128, String> {
        let bytes = if let Some(n) = size { self.take(n)? } else { self.prefixed()? };
        let sign =
            if bytes.first().ok_or("a decimal has no bytes")? & 0x80 == 0 { 0 } else { 0xff };
        let (lead, last) = bytes.split_at(bytes.len().saturating_sub(16));
        let mut all = [sign; 16];
        all[16 - last.len()..].copy_from_slice(last);
        if lead.iter().any(|b| *b != sign) || (!lead.is_empty() && (all[0] ^ sign) & 0x80 != 0) {
            return Err(format!(
                "a decimal of {} bytes, which is more than 38 digits",
                bytes.len()
            ));
        }
        Ok(i128::from_be_bytes(all))
    }
    fn deeper(depth: u32) -> Result<u32, String> {
        if depth < DEPTH_MAX {
            Ok(depth + 1)
        } else {
            Err(format!("values are nested more than {DEPTH_MAX} deep"))
        }
    }

    fn skip(&mut self, id: Id, depth: u32) -> Result<(), String> {
        let depth = Self::deeper(depth)?;
        let schema = self.schema;
        match schema.node(id) {
            Node::Null => {}
            Node::Bool => _ = self.bool()?,
            Node::Int | Node::Date => _ = self.int()?,
            Node::Long | Node::Time(_) => _ = self.long()?,
            Node::Float => _ = self.take(4)?,
            Node::Double => _ = self.take(8)?,
            Node::Bytes => _ = self.prefixed()?,
            Node::String => _ = self.text()?,
            Node::Decimal { size: None, .. } => _ = self.prefixed()?,
            Node::Fixed(n) | Node::Decimal { size: Some(n), .. } => _ = self.take(*n)?,
            Node::Enum(symbols) => _ = self.symbol(symbols)?,
            Node::Symbols(_) => _ = self.int()?,
            Node::Rest => _ = self.rest(),
            Node::Default(..) => {}
            Node::Never(why) => return Err(why.clone()),
            Node::Union(_) => {
                let (_, branch) = self.branch(id)?;
                self.skip(branch, depth)?;
            }
            Node::Record(fields) => {
                for (_, f) in fields {
                    self.skip(*f, depth)?;
                }
            }
            Node::Array(of) | Node::Map(of) => {
                let map = matches!(schema.node(id), Node::Map(_));
                loop {
                    let n = self.block()?;
                    if n == 0 {
                        break;
                    }
                    for _ in 0..n {
                        if map {
                            self.text()?;
                        }
                        self.skip(*of, depth)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Appends a value to a column whose type `Schema::can_read` has accepted.
    fn read(&mut self, id: Id, column: &mut Column, depth: u32) -> Result<(), String> {
        let depth = Self::deeper(depth)?;
        let schema = self.schema;
        let node = schema.node(id);
        let json_column = *column.ty() == Type::Json;
        let has_micros = matches!(column.ty(), Type::Micros { .. });

        if let Node::Union(_) = node
            && (!json_column || schema.optional(id))
        {
            let (_, branch) = self.branch(id)?;
            return self.read(branch, column, depth);
        }
        if let Some(logical) = self.logical(id).filter(|l| l.converts_to(column.ty())) {
            let (logical, raw) = self.raw(logical, node)?;
            return logical.append(raw, column);
        }

        match node {
            Node::Null => column.null(),
            Node::Default(bytes, of) => Cursor::new(schema, bytes).read(*of, column, depth)?,
            Node::Never(why) => return Err(why.clone()),
            Node::String if json_column => {
                let text = self.text()?;
                json::check(text.as_bytes()).map_err(|e| format!("not JSON: {e}"))?;
                column.bytes(text.as_bytes())?;
            }
            _ if json_column => {
                let before = self.at;
                column.bytes_with(|to| self.json(id, to, depth))?;
                debug_assert!(self.at >= before);
            }

            Node::Time(per_ms) if has_micros => column.time(self.long()?, *per_ms)?,
            Node::Date if has_micros => column.time(self.millis(node)?, 1)?,
            Node::Int | Node::Long if has_micros => column.time(self.long()?, 1)?,
            Node::String if has_micros => text::read(self.text()?, column)?,

            Node::Bool => column.bool(self.bool()?),
            Node::Int | Node::Long => {
                let x = if *node == Node::Int { self.int()? } else { self.long()? };
                if *column.ty() == Type::Float { column.float(x as f64) } else { column.int(x) }
            }
            Node::Date | Node::Time(_) if *column.ty() == Type::String => {
                column.bytes_with(|to| self.write_timestamp(node, to))?;
            }
            Node::Date | Node::Time(_) => column.int(self.millis(node)?),
            Node::Float => column.float(f64::from(f32::from_le_bytes(self.array()?))),
            Node::Double => column.float(f64::from_le_bytes(self.array()?)),
            Node::Decimal { scale, size, .. } if *column.ty() != Type::Bytes => {
                let units = self.unscaled_decimal(*size)?;
                match *column.ty() {
                    Type::Float => column.float(decimal::to_float(units, *scale)),
                    Type::String => column.bytes_with(|to| {
                        decimal::write_bytes(units, *scale, to);
                        Ok::<_, &'static str>(())
                    })?,
                    _ => {
                        let mut text = Vec::new();
                        decimal::write_bytes(units, *scale, &mut text);
                        column.decimal_text(&text)?;
                    }
                }
            }

            Node::Bytes | Node::Fixed(_) | Node::Decimal { .. } | Node::Rest => {
                let bytes = self.content(node)?;
                if *column.ty() == Type::String {
                    std::str::from_utf8(bytes).map_err(|e| super::super::not_utf8(&e))?;
                }
                column.bytes(bytes)?;
            }
            Node::String => column.bytes(self.text()?.as_bytes())?,
            Node::Enum(symbols) => column.bytes(self.symbol(symbols)?.as_bytes())?,
            Node::Symbols(symbols) => column.bytes(self.resolved_symbol(symbols)?.as_bytes())?,
            Node::Array(of) => {
                loop {
                    let n = self.block()?;
                    if n == 0 {
                        break;
                    }
                    for _ in 0..n {
                        self.read(*of, column.elements(), depth)?;
                    }
                }
                column.list()?;
            }
            Node::Map(of) => self.read_map(*of, column, depth)?,
            Node::Record(fields) => self.read_struct(fields, column, depth)?,
            Node::Union(_) => unreachable!("the branch was read above"),
        }
        Ok(())
    }

    /// Appends a value as JSON.
    fn json(&mut self, id: Id, to: &mut Vec<u8>, depth: u32) -> Result<(), String> {
        fn put<T: serde::Serialize + ?Sized>(x: &T, to: &mut Vec<u8>) {
            serde_json::to_writer(to, x).expect("writing to memory cannot fail");
        }

        let depth = Self::deeper(depth)?;
        let schema = self.schema;
        let node = schema.node(id);
        if let Some(logical) =
            self.logical(id).filter(|l| schema.logical_json && l.column() != Type::Int)
        {
            let (logical, raw) = self.raw(logical, node)?;
            put(&logical.text(raw)?, to);
            return Ok(());
        }

        match node {
            Node::Null => to.extend_from_slice(b"null"),
            Node::Bool => put(&self.bool()?, to),
            Node::Int => put(&self.int()?, to),
            Node::Long => put(&self.long()?, to),
            Node::Date | Node::Time(_) => put(&self.millis(node)?, to),
            Node::Float => put(&f32::from_le_bytes(self.array()?), to),
            Node::Double => put(&f64::from_le_bytes(self.array()?), to),
            Node::Decimal { scale, size, .. } => {
                decimal::write_bytes(self.unscaled_decimal(*size)?, *scale, to);
            }
            Node::Default(bytes, of) => Cursor::new(schema, bytes).json(*of, to, depth)?,
            Node::Never(why) => return Err(why.clone()),
            Node::Bytes | Node::Fixed(_) | Node::Rest => {
                let bytes = self.content(node)?;
                to.push(b'"');
                write_base64(bytes, to);
                to.push(b'"');
            }
            Node::String => put(self.text()?, to),
            Node::Enum(symbols) => put(self.symbol(symbols)?, to),
            Node::Symbols(symbols) => put(self.resolved_symbol(symbols)?, to),
            Node::Union(_) => {
                let (_, branch) = self.branch(id)?;
                self.json(branch, to, depth)?;
            }

            Node::Record(fields) => {
                to.push(b'{');
                let mut first = true;
                for (name, f) in fields {
                    if name.is_empty() {
                        self.skip(*f, depth)?;
                        continue;
                    }
                    if !std::mem::take(&mut first) {
                        to.push(b',');
                    }
                    put(name.as_str(), to);
                    to.push(b':');
                    self.json(*f, to, depth)?;
                }
                to.push(b'}');
            }

            Node::Array(of) | Node::Map(of) => {
                let map = matches!(node, Node::Map(_));
                to.push(if map { b'{' } else { b'[' });
                let mut first = true;
                loop {
                    let n = self.block()?;
                    if n == 0 {
                        break;
                    }
                    for _ in 0..n {
                        if !std::mem::take(&mut first) {
                            to.push(b',');
                        }
                        if map {
                            put(self.text()?, to);
                            to.push(b':');
                        }
                        self.json(*of, to, depth)?;
                    }
                }
                to.push(if map { b'}' } else { b']' });
            }
        }
        Ok(())
    }
}
