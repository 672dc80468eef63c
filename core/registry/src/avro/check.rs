//! Whether data of one schema can be read with another, as Avro resolves them: names and aliases,
//! promotions, unions, defaults, symbols. Each thing in the way is said with its place.

use super::{Avro, Field, Named, Node, Plain, Shape};
use crate::budget::{Budget, NODE_BYTES, PAIR_STEPS};
use crate::sides::Sides;
use std::collections::BTreeSet;
use std::collections::HashMap;

/// Clashes of one pair that are kept: types that are used twice, on each of many levels, double
/// them.
const CLASHES_MAX: usize = 200;

#[derive(Debug, Clone)]
struct Clash {
    kind: &'static str,
    /// The place and what else is to be said; `{r}` and `{w}` stand for the two schemas.
    said: String,
    more: String,
}

struct Checker<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// What is known of two types, by where they lie; None while they are looked at.
    known: HashMap<(usize, usize), Option<Vec<Clash>>>,
    place: Vec<String>,
    depth: usize,
    /// The branches of the reader's unions by name and alias; unnamed types are under `None`.
    unions: HashMap<usize, HashMap<Option<&'a str>, Vec<&'a Node>>>,
    budget: &'a Budget,
}

impl Avro {
    /// Why this schema cannot read what was written with `writer`; nothing where it can.
    pub(crate) fn clashes(&self, writer: &Avro, sides: Sides, budget: &Budget) -> Vec<String> {
        let mut checker = Checker {
            reader: self,
            writer,
            known: HashMap::new(),
            place: Vec::new(),
            depth: 0,
            unions: HashMap::new(),
            budget,
        };
        let say = |c: Clash| {
            let said = c.said.replacen("{r}", sides.update, 1).replacen("{w}", sides.original, 1);
            format!("{{errorType:'{}', description:'{said}', additionalInfo:'{}'}}", c.kind, c.more)
        };
        checker.nodes(&self.root, &writer.root).into_iter().map(say).collect()
    }
}

fn type_name(schema: &Avro, node: &Node) -> String {
    let name = match node {
        Node::Plain(plain, _) => plain.name(),
        Node::Array(..) => "array",
        Node::Map(..) => "map",
        Node::Union(_) => "union",
        Node::Name(name) => match schema.named(name).shape {
            Shape::Record { .. } => "record",
            Shape::Enum { .. } => "enum",
            Shape::Fixed { .. } => "fixed",
        },
    };
    name.to_uppercase()
}

/// The cost of matching the names in a type.
fn steps(named: &Named) -> usize {
    let name = |name: &String| PAIR_STEPS / 4 + name.len() / 16;
    let members: usize = match &named.shape {
        Shape::Record { fields, .. } => {
            fields.iter().flat_map(|f| f.aliases.iter().chain([&f.name])).map(name).sum()
        }
        Shape::Enum { symbols, .. } => symbols.iter().map(name).sum(),
        Shape::Fixed { .. } => 0,
    };
    members + named.aliases.iter().map(|a| name(&a.full())).sum::<usize>()
}

/// Where a type lies, which is what tells it from others.
fn address(schema: &Avro, node: &Node) -> usize {
    match node {
        Node::Name(name) => std::ptr::from_ref(schema.named(name)).addr(),
        _ => std::ptr::from_ref(node).addr(),
    }
}

impl<'a> Checker<'a> {
    fn at(&self) -> String {
        let escaped: Vec<_> =
            self.place.iter().map(|p| p.replace('~', "~0").replace('/', "~1")).collect();
        format!("/{}", escaped.join("/"))
    }
    fn clash(&self, kind: &'static str, said: &str, more: String) -> Vec<Clash> {
        let said = said.replace("{at}", &self.at()).replace("{more}", &more);
        self.copy(&[Clash { kind, said, more }])
    }
    /// Copies clashes, and charges their memory.
    fn copy(&self, clashes: &[Clash]) -> Vec<Clash> {
        let bytes: usize = clashes.iter().map(|c| NODE_BYTES + c.said.len() + c.more.len()).sum();
        self.budget.allocate(NODE_BYTES + bytes).map(|()| clashes.to_vec()).unwrap_or_default()
    }
    fn within<T>(&mut self, place: impl ToString, f: impl FnOnce(&mut Self) -> T) -> T {
        self.place.push(place.to_string());
        let out = f(self);
        self.place.pop();
        out
    }

    fn nodes(&mut self, reader: &'a Node, writer: &'a Node) -> Vec<Clash> {
        let names = reader.name_len() + writer.name_len();
        if self.budget.descend(self.depth).and(self.budget.spend(names / 8)).is_err() {
            return Vec::new();
        }
        let pair = (address(self.reader, reader), address(self.writer, writer));
        match self.known.get(&pair) {
            Some(Some(clashes)) => return self.copy(clashes),
            // Round the circle: fine, unless something else is not.
            Some(None) => return Vec::new(),
            None => {}
        }
        self.known.insert(pair, None);
        self.depth += 1;
        let mut found = self.compare(reader, writer);
        found.truncate(CLASHES_MAX);
        self.depth -= 1;
        self.known.insert(pair, Some(self.copy(&found)));
        found
    }

    /// As if nothing lay around them: what is in a union is told by the union's place.
    fn alone(&mut self, reader: &'a Node, writer: &'a Node) -> Vec<Clash> {
        let place = std::mem::take(&mut self.place);
        let found = self.nodes(reader, writer);
        self.place = place;
        found
    }

    fn compare(&mut self, reader: &'a Node, writer: &'a Node) -> Vec<Clash> {
        use Plain::{Bytes, Double, Float, Int, Long, String as Text};
        match (reader, writer) {
            (Node::Union(_), Node::Union(branches)) => {
                let mut all = Vec::new();
                for (i, branch) in branches.iter().enumerate() {
                    if !self.alone(reader, branch).is_empty() {
                        all.extend(self.within(i, |c| c.missing_branch(branch)));
                    }
                }
                all
            }
            (_, Node::Union(branches)) => {
                let each = branches.iter().enumerate();
                each.flat_map(|(i, b)| self.within(i, |c| c.nodes(reader, b))).collect()
            }
            (Node::Union(branches), _) => {
                if self
                    .candidates(branches, writer)
                    .into_iter()
                    .any(|b| self.alone(b, writer).is_empty())
                {
                    return Vec::new();
                }
                self.missing_branch(writer)
            }
            (Node::Array(r, _), Node::Array(w, _)) => self.within("items", |c| c.nodes(r, w)),
            (Node::Map(r, _), Node::Map(w, _)) => self.within("values", |c| c.nodes(r, w)),
            (Node::Plain(r, _), Node::Plain(w, _))
                if r == w
                    || matches!(
                        (r, w),
                        (Long, Int)
                            | (Float, Int | Long)
                            | (Double, Int | Long | Float)
                            | (Bytes, Text)
                            | (Text, Bytes)
                    ) =>
            {
                Vec::new()
            }
            (Node::Name(r), Node::Name(w)) => {
                let (r, w) = (self.reader.named(r), self.writer.named(w));
                if self.budget.spend(steps(r) + steps(w)).is_err() {
                    return Vec::new();
                }
                match (&r.shape, &w.shape) {
                    (Shape::Fixed { size }, Shape::Fixed { size: written }) => {
                        let mut all = self.names(r, w);
                        all.extend(self.within("size", |c| c.sizes(*size, *written)));
                        all
                    }
                    (Shape::Enum { .. }, Shape::Enum { .. }) => {
                        let mut all = self.names(r, w);
                        all.extend(self.within("symbols", |c| c.symbols(r, w)));
                        all
                    }
                    (Shape::Record { fields, .. }, Shape::Record { fields: written, .. }) => {
                        let mut all = self.names(r, w);
                        all.extend(self.within("fields", |c| c.fields(fields, written, writer)));
                        all
                    }
                    _ => self.mismatch(reader, writer),
                }
            }
            _ => self.mismatch(reader, writer),
        }
    }

    /// The branches of a reader's union that may match `writer`: Avro pairs named types by name.
    fn candidates(&mut self, branches: &'a [Node], writer: &'a Node) -> Vec<&'a Node> {
        let index = self.unions.entry(branches.as_ptr().addr()).or_insert_with(|| {
            let mut index: HashMap<_, Vec<_>> = HashMap::new();
            for branch in branches {
                let Node::Name(name) = branch else {
                    index.entry(None).or_default().push(branch);
                    continue;
                };
                let named = self.reader.named(name);
                if self.budget.allocate(NODE_BYTES * (1 + named.aliases.len())).is_err() {
                    break;
                }
                for name in std::iter::once(&named.name).chain(&named.aliases) {
                    index.entry(Some(&*name.name)).or_default().push(branch);
                }
            }
            index
        });
        let name = match writer {
            Node::Name(name) => Some(&*self.writer.named(name).name.name),
            _ => None,
        };
        let mut candidates = index.get(&name).cloned().unwrap_or_default();
        // Several namespaces may have the name. The same one most likely matches.
        if let Some(same) = candidates.iter().position(|c| name.is_some() && *c == writer) {
            candidates.swap(0, same);
        }
        self.budget.spend(candidates.len() / 4).map(|()| candidates).unwrap_or_default()
    }

    fn mismatch(&self, reader: &Node, writer: &Node) -> Vec<Clash> {
        let (r, w) = (type_name(self.reader, reader), type_name(self.writer, writer));
        let said = "The type (path '{at}') of a field in the {r} schema does not match with the \
         {w} schema";
        self.clash(
            "TYPE_MISMATCH",
            said,
            format!("reader type: {r} not compatible with writer type: {w}"),
        )
    }

    fn missing_branch(&self, writer: &Node) -> Vec<Clash> {
        let said = "The {r} schema is missing a type inside a union field at path '{at}' in the \
         {w} schema";
        let type_ = type_name(self.writer, writer);
        self.clash(
            "MISSING_UNION_BRANCH",
            said,
            format!("reader union lacking writer type: {type_}"),
        )
    }

    fn names(&mut self, reader: &Named, writer: &Named) -> Vec<Clash> {
        let (own, written) = (&reader.name, writer.name.full());
        // An alias without a namespace, of a type that has one, is no type without one either.
        let alias = |a: &super::Name| {
            if a.space.is_none() && own.space.is_some() { format!(".{}", a.name) } else { a.full() }
        };
        if own.name == writer.name.name || reader.aliases.iter().any(|a| alias(a) == written) {
            return Vec::new();
        }
        let said = "The name of the schema has changed (path '{at}')";
        self.within("name", |c| c.clash("NAME_MISMATCH", said, format!("expected: {written}")))
    }

    fn sizes(&self, size: i64, written: i64) -> Vec<Clash> {
        let said = "The size of FIXED type field at path '{at}' in the {r} schema does not match \
         with the {w} schema";
        let more = format!("expected: {written}, found: {size}");
        if size == written { Vec::new() } else { self.clash("FIXED_SIZE_MISMATCH", said, more) }
    }

    fn symbols(&self, reader: &Named, writer: &Named) -> Vec<Clash> {
        let (Shape::Enum { symbols, default }, Shape::Enum { symbols: written, .. }) =
            (&reader.shape, &writer.shape)
        else {
            return Vec::new();
        };
        let known = symbols.iter().collect::<BTreeSet<_>>();
        let missing =
            written.iter().filter(|s| !known.contains(s)).map(|s| &**s).collect::<BTreeSet<_>>();
        if missing.is_empty() || default.is_some() {
            return Vec::new();
        }
        let said =
            "The {r} schema is missing enum symbols '{more}' at path '{at}' in the {w} schema";
        let missing: Vec<&str> = missing.into_iter().collect();
        self.clash("MISSING_ENUM_SYMBOLS", said, format!("[{}]", missing.join(", ")))
    }

    fn fields(
        &mut self,
        fields: &'a [Field],
        written: &'a [Field],
        writer: &'a Node,
    ) -> Vec<Clash> {
        let by_name: HashMap<&str, &Field> = written.iter().map(|f| (&*f.name, f)).collect();
        let mut all = Vec::new();
        for (i, field) in fields.iter().enumerate() {
            let names = std::iter::once(&field.name).chain(&field.aliases);
            let found: Vec<&Field> = names.filter_map(|n| by_name.get(&**n).copied()).collect();
            all.extend(self.within(i, |c| match found[..] {
                [] => c.absent(field, writer),
                [one] => c.within("type", |c| c.nodes(&field.node, &one.node)),
                _ => {
                    let said = "The field '{more}' at path '{at}' in the {r} schema stands for \
                     several fields in the {w} schema";
                    c.clash("NAME_MISMATCH", said, field.name.clone())
                }
            }));
        }
        all
    }

    /// A field that was not written needs a default.
    fn absent(&mut self, field: &'a Field, writer: &'a Node) -> Vec<Clash> {
        if field.default.is_some() {
            return Vec::new();
        }
        if let Node::Name(name) = &field.node
            && matches!(self.reader.named(name).shape, Shape::Enum { default: Some(_), .. })
        {
            // An enum's own default is for symbols that are not known, and does not stand for a
            // field.
            return self.within("type", |c| c.nodes(&field.node, writer));
        }
        let said = "The field '{more}' at path '{at}' in the {r} schema has no default value and \
         is missing in the {w} schema";
        self.clash("READER_FIELD_MISSING_DEFAULT_VALUE", said, field.name.clone())
    }
}
