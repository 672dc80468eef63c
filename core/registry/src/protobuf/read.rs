//! From the text of a `.proto` file to what it declares.

use super::token::{Token, Tokens};
use super::{
    Enum, EnumValue, Extend, Field, FieldType, File, Group, Label, Message, Method, NESTED_MAX,
    NUMBER_MAX, Oneof, ProtoOption, Service, Span, Value,
};
use crate::budget::Budget;

type Read<T> = Result<T, String>;

/// Members of one option's value; each is looked for among those before it.
const MEMBERS_MAX: usize = 1_000;

pub fn read(text: &str, budget: &Budget) -> Read<File> {
    let mut reader = Reader { tokens: Tokens::read(text)?, proto3: false, depth: 0, budget };
    reader.file()
}

struct Reader<'a> {
    budget: &'a Budget,
    tokens: Tokens,
    proto3: bool,
    depth: usize,
}

impl Reader<'_> {
    fn file(&mut self) -> Read<File> {
        let mut file = File::default();
        let mut first = true;
        while *self.tokens.peek() != Token::End {
            if self.tokens.take(';') {
                continue;
            }

            let word = self.tokens.word("a declaration")?;
            match &*word {
                "syntax" if first => {
                    self.tokens.need('=')?;
                    let syntax = self.tokens.text()?;
                    if !["proto2", "proto3"].contains(&&*syntax) {
                        return Err(format!("the syntax is proto2 or proto3, not {syntax}"));
                    }
                    self.proto3 = syntax == "proto3";
                    file.syntax = Some(syntax);
                    self.tokens.need(';')?;
                }
                "package" => {
                    file.package = Some(self.tokens.word("a package's name")?);
                    self.tokens.need(';')?;
                }
                "import" => {
                    let kind = if let Token::Word(_) = self.tokens.peek() {
                        self.tokens.word("")?
                    } else {
                        String::new()
                    };
                    let name = self.tokens.text()?;
                    match &*kind {
                        "" => file.imports.push(name),
                        "public" => file.public_imports.push(name),
                        "weak" => {}
                        other => return Err(format!("an import is public or weak, not {other}")),
                    }
                    self.tokens.need(';')?;
                }
                "option" => file.options.push(self.option()?),
                "message" => file.messages.push(self.message()?),
                "enum" => file.enums.push(self.enum_()?),
                "extend" => file.extends.push(self.extend()?),
                "service" => file.services.push(self.service()?),
                "edition" => {
                    return Err("editions are not supported; use syntax = \"proto3\"".into());
                }
                other => return Err(format!("a file has no declaration \"{other}\"")),
            }
            first = false;
        }

        let mut names: Vec<&String> = file
            .messages
            .iter()
            .map(|m| &m.name)
            .chain(file.enums.iter().map(|e| &e.name))
            .collect();
        names.sort();
        match names.windows(2).find(|w| w[0] == w[1]) {
            Some(twice) => Err(format!("{} is defined twice", twice[0])),
            None => Ok(file),
        }
    }

    /// Parses the declarations between braces.
    fn body(&mut self, mut one: impl FnMut(&mut Self, String) -> Read<()>) -> Read<()> {
        self.tokens.need('{')?;
        while !self.tokens.take('}') {
            if self.tokens.take(';') {
                continue;
            }
            let word = self.tokens.word("a declaration or '}'")?;
            self.charge_line()?;
            one(self, word)?;
        }
        Ok(())
    }
    /// Charges for a line of the canonical text, which is indented once per level.
    fn charge_line(&self) -> Read<()> {
        self.budget.spend(4 * self.depth)?;
        self.budget.allocate(8 * self.depth)
    }
    fn deeper<T>(&mut self, f: impl FnOnce(&mut Self) -> Read<T>) -> Read<T> {
        if self.depth >= NESTED_MAX {
            return Err(self.tokens.wrong(&format!(
                "more than {NESTED_MAX} declarations or values within each other"
            )));
        }
        self.charge_line()?;
        self.depth += 1;
        let out = f(self);
        self.depth -= 1;
        out
    }

    fn message(&mut self) -> Read<Message> {
        let mut message =
            Message { name: self.tokens.word("a message's name")?, ..Message::default() };
        self.deeper(|reader| {
            reader.body(|r, word| {
                match &*word {
                    "message" => message.messages.push(r.message()?),
                    "enum" => message.enums.push(r.enum_()?),
                    "extend" => message.extends.push(r.extend()?),
                    "option" => message.options.push(r.option()?),
                    "reserved" => message.reserved.push(r.spans()?.0),
                    "extensions" => message.extensions.push(r.spans()?),
                    "oneof" => message.oneofs.push(r.oneof()?),
                    _ => match r.field(word)? {
                        Member::Field(field) => message.fields.push(field),
                        Member::Group(group) => message.groups.push(group),
                    },
                }
                Ok(())
            })
        })?;
        Ok(message)
    }

    fn extend(&mut self) -> Read<Extend> {
        let mut extend =
            Extend { name: self.tokens.word("a message's name")?, ..Extend::default() };
        self.body(|r, word| {
            if let Member::Field(field) = r.field(word)? {
                extend.fields.push(field);
            }
            Ok(())
        })?;
        Ok(extend)
    }

    fn oneof(&mut self) -> Read<Oneof> {
        let mut oneof = Oneof { name: self.tokens.word("a name")?, ..Oneof::default() };
        self.body(|r, word| {
            match &*word {
                "option" => oneof.options.push(r.option()?),
                "group" => oneof.groups.push(r.group(None)?),
                _ => {
                    let kind = r.kind(word)?;
                    oneof.fields.push(r.rest(None, kind)?);
                }
            }
            Ok(())
        })?;
        Ok(oneof)
    }

    fn field(&mut self, word: String) -> Read<Member> {
        let label = match &*word {
            "required" if self.proto3 => {
                return Err("'required' label forbidden in proto3 field declarations".into());
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        let word = if label.is_some() { self.tokens.word("a type")? } else { word };
        if word == "group" {
            return Ok(Member::Group(self.group(label)?));
        }
        let map = word == "map" && *self.tokens.peek() == Token::Sign('<');
        if map && label.is_some() {
            return Err("'map' type cannot have label".into());
        }
        if !map && label.is_none() && !self.proto3 {
            return Err(self.tokens.wrong(&format!("unexpected label: {word}")));
        }
        let kind = self.kind(word)?;
        Ok(Member::Field(self.rest(label, kind)?))
    }

    fn kind(&mut self, word: String) -> Read<FieldType> {
        if word != "map" || !self.tokens.take('<') {
            return Ok(FieldType::Of(word));
        }
        let key = self.tokens.word("a type")?;
        self.tokens.need(',')?;
        let value = self.tokens.word("a type")?;
        self.tokens.need('>')?;
        Ok(FieldType::Map(key, value))
    }

    /// A field behind its type.
    fn rest(&mut self, label: Option<Label>, kind: FieldType) -> Read<Field> {
        let name = self.tokens.word("a field's name")?;
        if name.starts_with(|c: char| c.is_ascii_digit()) {
            return Err(format!("field and constant names cannot start with a digit: {name}"));
        }
        self.tokens.need('=')?;
        let number = self.tokens.number()?;
        let mut options = self.options()?;
        let mut taken = |name: &str| {
            let mut found = None;
            options.retain(|o: &ProtoOption| {
                let this = o.name == name && !o.custom;
                if let (true, Value::Text(text) | Value::Word(text)) = (this, &o.value) {
                    found = Some(text.clone());
                }
                !this
            });
            found
        };
        let (default, json_name) = (taken("default"), taken("json_name"));
        self.tokens.need(';')?;
        Ok(Field { label, kind, name, number, options, default, json_name })
    }

    fn group(&mut self, label: Option<Label>) -> Read<Group> {
        let name = self.tokens.word("a group's name")?;
        self.tokens.need('=')?;
        let mut group = Group { label, name, number: self.tokens.number()?, fields: Vec::new() };
        self.deeper(|reader| {
            reader.body(|r, word| match r.field(word)? {
                Member::Field(field) => {
                    group.fields.push(field);
                    Ok(())
                }
                Member::Group(_) => Err("groups within groups are not supported".into()),
            })
        })?;
        Ok(group)
    }

    fn spans(&mut self) -> Read<(Vec<Span>, Vec<ProtoOption>)> {
        let mut spans = Vec::new();
        loop {
            if let Token::Text(_) = self.tokens.peek() {
                spans.push(Span::Name(self.tokens.text()?));
            } else {
                let first = self.tokens.number()?;
                let to = *self.tokens.peek() == Token::Word("to".into());
                if to {
                    self.tokens.next();
                    let max = *self.tokens.peek() == Token::Word("max".into());
                    let last = if max { NUMBER_MAX } else { self.tokens.number()? };
                    if max {
                        self.tokens.next();
                    }
                    spans.push(Span::Range(first, last));
                } else {
                    spans.push(Span::One(first));
                }
            }
            let options = self.options()?;
            if self.tokens.take(';') {
                return Ok((spans, options));
            }
            self.tokens.need(',')?;
        }
    }

    fn enum_(&mut self) -> Read<Enum> {
        let mut all = Enum { name: self.tokens.word("an enum's name")?, ..Enum::default() };
        self.body(|r, word| {
            match &*word {
                "option" => all.options.push(r.option()?),
                "reserved" => all.reserved.push(r.spans()?.0),
                _ => {
                    r.tokens.need('=')?;
                    let number = r.tokens.number()?;
                    all.constants.push(EnumValue { name: word, number, options: r.options()? });
                    r.tokens.need(';')?;
                }
            }
            Ok(())
        })?;
        Ok(all)
    }

    fn service(&mut self) -> Read<Service> {
        let mut service =
            Service { name: self.tokens.word("a service's name")?, ..Service::default() };
        self.body(|r, word| {
            match &*word {
                "option" => service.options.push(r.option()?),
                "rpc" => service.methods.push(r.call()?),
                other => return Err(format!("a service has no declaration \"{other}\"")),
            }
            Ok(())
        })?;
        Ok(service)
    }

    fn call(&mut self) -> Read<Method> {
        let name = self.tokens.word("a name")?;
        let request = self.streamed()?;
        if self.tokens.word("returns")? != "returns" {
            return Err("expected 'returns'".into());
        }
        let mut call = Method { name, types: [request, self.streamed()?], options: Vec::new() };
        if *self.tokens.peek() == Token::Sign('{') {
            self.body(|r, word| {
                if word != "option" {
                    return Err(format!("an rpc has no declaration \"{word}\""));
                }
                call.options.push(r.option()?);
                Ok(())
            })?;
        } else {
            self.tokens.need(';')?;
        }
        Ok(call)
    }
    fn streamed(&mut self) -> Read<(bool, String)> {
        self.tokens.need('(')?;
        let word = self.tokens.word("a type")?;
        let stream = word == "stream" && *self.tokens.peek() != Token::Sign(')');
        let kind = if stream { self.tokens.word("a type")? } else { word };
        self.tokens.need(')')?;
        Ok((stream, kind))
    }

    /// `option NAME = VALUE;` behind its first word.
    fn option(&mut self) -> Read<ProtoOption> {
        let setting = self.setting('=')?;
        self.tokens.need(';')?;
        Ok(setting)
    }
    /// Those in brackets, if there are any.
    fn options(&mut self) -> Read<Vec<ProtoOption>> {
        let mut all = Vec::new();
        if !self.tokens.take('[') {
            return Ok(all);
        }
        loop {
            all.push(self.setting('=')?);
            if self.tokens.take(']') {
                return Ok(all);
            }
            self.tokens.need(',')?;
        }
    }

    fn wrapped(&mut self, open: char, close: char) -> Read<Option<String>> {
        if !self.tokens.take(open) {
            return Ok(None);
        }
        let name = self.tokens.word("a name")?;
        self.tokens.need(close)?;
        Ok(Some(name))
    }

    fn setting(&mut self, sign: char) -> Read<ProtoOption> {
        let custom = self.wrapped('(', ')')?;
        let (name, custom) = match custom {
            Some(name) => (name, true),
            None => match self.wrapped('[', ']')? {
                Some(name) => (format!("[{name}]"), false),
                None => (self.tokens.word("an option's name")?, false),
            },
        };
        let mut members: Vec<(String, bool)> = Vec::new();
        while let Token::Word(word) = self.tokens.peek()
            && word.starts_with('.')
        {
            let word = self.tokens.word("")?;
            members
                .extend(word.split('.').filter(|p| !p.is_empty()).map(|p| (p.to_owned(), false)));
            if word.ends_with('.') {
                let custom =
                    self.wrapped('(', ')')?.ok_or_else(|| self.tokens.wrong("expected a name"))?;
                members.push((custom, true));
            }
        }
        if sign == '=' || *self.tokens.peek() != Token::Sign('{') {
            self.tokens.need(sign)?;
        }
        // Normalization turns each member of the name into a level of the value.
        self.depth += members.len();
        let mut value = self.deeper(Self::value)?;
        self.depth -= members.len();
        for (name, custom) in members.into_iter().rev() {
            value = Value::Member(Box::new(ProtoOption { name, custom, value }));
        }
        Ok(ProtoOption { name, custom, value })
    }

    fn value(&mut self) -> Read<Value> {
        match self.tokens.next() {
            Token::Text(text) => Ok(Value::Text(text)),
            Token::Word(word) => Ok(Value::Word(word)),
            Token::Sign('[') => {
                let mut items = Vec::new();
                while !self.tokens.take(']') {
                    items.push(self.deeper(Self::value)?);
                    if !self.tokens.take(',') && *self.tokens.peek() != Token::Sign(']') {
                        return Err(self.tokens.wrong("expected ',' or ']'"));
                    }
                }
                Ok(Value::List(items))
            }
            Token::Sign('{') => {
                let mut members: Vec<(String, Value)> = Vec::new();
                while !self.tokens.take('}') {
                    if members.len() == MEMBERS_MAX {
                        return Err(self
                            .tokens
                            .wrong(&format!("more than {MEMBERS_MAX} members in an option")));
                    }
                    let one = self.setting(':')?;
                    self.budget.spend(members.len() / 8)?;
                    add(&mut members, one);
                    let _ = self.tokens.take(',') || self.tokens.take(';');
                }
                Ok(Value::Map(members))
            }
            _ => Err(self.tokens.wrong("a value stands before this")),
        }
    }
}

/// A member that is there already becomes a list.
fn add(members: &mut Vec<(String, Value)>, one: ProtoOption) {
    let value = match one.value {
        Value::Member(inner) => Value::Map(vec![(inner.name, inner.value)]),
        value => value,
    };
    let Some((_, there)) = members.iter_mut().find(|(n, _)| *n == one.name) else {
        return members.push((one.name, value));
    };
    super::options::append(there, value);
}

enum Member {
    Field(Field),
    Group(Group),
}
