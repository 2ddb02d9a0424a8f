"""Checks that an outside program can still use and implement each trait."""

from dataclasses import replace

from generics import Generics
from report import Report
from rustdoc import Item, UnsupportedError
from syntax import Syntax
from values import check_value

# A method that returns `impl Trait` needs a body of some type that implements the trait.
PLACEHOLDERS = {
    " -> impl Future<": "std::future::pending()",
    " -> impl Iterator<": "std::iter::empty()",
    " -> impl futures::stream::Stream<": "futures::stream::empty()",
}


def check_trait(report: Report, syntax: Syntax, path: str, item: Item) -> None:
    if item.body["generics"]["params"] or item.body["generics"]["where_predicates"]:
        raise UnsupportedError(f"cannot check the generic trait {path}")
    implementor = Generics(types=("This",), predicates=(f"This: {path}",))
    canonical = syntax.exports.canonical[item]
    if path != canonical:
        report.add(implementor.check_bounds("This", canonical))
        report.add(replace(implementor, predicates=(f"This: {canonical}",)).check_bounds("This", path))
        return

    caller = replace(syntax, self_type="This")
    members = [member for member in item.children() if syntax.exports.offers(f"{path}::{member.name}", member)]
    for member in members:
        member_path = f"<This as {path}>::{member.name}"
        if member.kind != "assoc_type":
            check_value(report, caller, member_path, member, implementor)
        elif member.body["bounds"]:
            report.add(implementor.check_bounds(member_path, caller.bounds(member.body["bounds"])))
    if item.body["is_dyn_compatible"]:
        report.add(f"const _: Option<&dyn {path}> = None;")

    with report.unless_unnameable(f"the supertraits and outside implementations of the sealed trait {path}"):
        if item.body["bounds"]:
            report.add(implementor.check_bounds("This", caller.bounds(item.body["bounds"])))
        required = [member for member in members if not (member.body.get("has_body") or member.body.get("value"))]
        report.add(_implementation(syntax, path, item, required))
        # A program may also override the provided items.
        if required != members:
            report.add(_implementation(syntax, path, item, members))


def _implementation(syntax: Syntax, path: str, trait: Item, members: list[Item]) -> str:
    """Implements a trait for a generic type, of which the compiler knows only the released bounds."""
    generics = Generics(types=("Unknown",)) + syntax.predicates("Self", trait.body["bounds"])
    lines = ""
    for member in members:
        if member.kind == "assoc_type":
            generics += Generics(types=(member.name,)) + syntax.predicates(member.name, member.body["bounds"])
            lines += f"    type {member.name} = {member.name};\n"
        elif member.kind == "assoc_const":
            lines += f"    const {member.name}: {syntax.type(member.body['type'])} = unreachable!();\n"
        else:
            lines += f"    {_method(syntax, member)}\n"
    name = f"Outside{generics.parameters}"
    struct = f"struct {name}({', '.join(generics.types)});"
    return f"const _: () = {{ {struct} impl{generics.parameters} {path} for {name}{generics.where} {{\n{lines}}} }};"


def _method(syntax: Syntax, method: Item) -> str:
    generics = syntax.generics(method.body["generics"])
    signature = method.body["sig"]
    inputs = ", ".join(f"{name if name == 'self' else '_'}: {syntax.type(kind)}" for name, kind in signature["inputs"])
    output = syntax.output(signature["output"])
    body = next((body for prefix, body in PLACEHOLDERS.items() if output.startswith(prefix)), "unreachable!()")
    qualifier = "async " if method.body["header"]["is_async"] else ""
    return f"{qualifier}fn {method.name}{generics.parameters}({inputs}){output}{generics.where} {{ {body} }}"
