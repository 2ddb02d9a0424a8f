"""Checks the methods of types and the traits that they implement."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from exports import Exports
from generics import Generics
from report import Report
from rustdoc import Item, Json
from syntax import Syntax
from values import check_value

AUTO_TRAITS = {"Send", "Sync", "Unpin", "std::panic::RefUnwindSafe", "std::panic::UnwindSafe"}

IGNORED_TRAITS = {
    "std::clone::TrivialClone": "the trait is unstable",
    "std::marker::Freeze": "the trait is unstable",
    "std::marker::StructuralPartialEq": "the trait is unstable",
    "std::marker::UnsafeUnpin": "the trait is unstable",
    "std::ops::Drop": "programs cannot call it",
    "utoipa::__dev::ComposeSchema": "the trait is internal to utoipa",
}


def impls_by_owner(exports: Exports) -> dict[Item, list[Item]]:
    """Assigns each `impl` to the first workspace item that it mentions, usually the implementing type."""
    owners: dict[Item, list[Item]] = defaultdict(list)
    for crate in exports.workspace.crates.values():
        for _, item in sorted(crate.items.items()):
            # Rustdoc repeats a blanket implementation for each type. Only the original needs a check.
            if item.kind != "impl" or not item.is_local or item.body["blanket_impl"] or item.body["is_negative"]:
                continue
            mentioned = _ids([item.body["for"], item.body["trait"]])
            if owner := next(filter(None, (exports.workspace.resolve(crate, item_id) for item_id in mentioned)), None):
                owners[owner].append(item)
    return owners


def _ids(value: Json) -> Iterator[int]:
    if isinstance(value, dict):
        if "id" in value:
            yield value["id"]
        yield from _ids(list(value.values()))
    elif isinstance(value, list):
        for element in value:
            yield from _ids(element)


def check_impls(report: Report, exports: Exports, owner: Item, impls: list[Item]) -> None:
    bounds: dict[tuple[str, Generics], set[str]] = defaultdict(set)
    for impl in impls:
        with report.unless_unnameable(f"an impl of {exports.canonical[owner]}"):
            subject = Syntax(exports, impl.crate, elided="'outer").type(impl.body["for"])
            syntax = Syntax(exports, impl.crate, subject)
            generics = syntax.generics(impl.body["generics"])
            if "'outer" in subject:
                generics += Generics(("'outer",))
            if impl.body["is_synthetic"]:
                # Rustdoc leaves the type's own bounds out of an auto trait's implementation.
                generics += syntax.generics(owner.body["generics"])

            if impl.body["trait"] is None:
                prefix = f"<{subject}>" if "<" in subject else subject
                for member in impl.children():
                    if exports.offers(f"{exports.canonical[owner]}::{member.name}", impl, member):
                        check_value(report, syntax, f"{prefix}::{member.name}", member, generics)
            elif (trait := syntax.path(impl.body["trait"])) in IGNORED_TRAITS:
                report.omissions.add(f"implementations of {trait}: {IGNORED_TRAITS[trait]}")
            else:
                in_subject = tuple(name for name in generics.lifetimes if name in subject)
                free = [name for name in generics.lifetimes if name not in in_subject]
                if any(name in generics.where for name in free):
                    bounds[subject, generics].add(_bound(syntax, impl, []))
                else:
                    bounds[subject, replace(generics, lifetimes=in_subject)].add(_bound(syntax, impl, free))

    for (subject, generics), traits in bounds.items():
        abbreviated = (traits - AUTO_TRAITS) | {"Auto"} if AUTO_TRAITS <= traits else traits
        report.add(generics.check_bounds(subject, " + ".join(sorted(abbreviated))))


def _bound(syntax: Syntax, impl: Item, lifetimes: list[str]) -> str:
    """Returns the implemented trait with its associated types, as a bound that holds for all `lifetimes`."""
    trait = replace(syntax, elided="'any").path(impl.body["trait"])
    for member in impl.children():
        if member.kind == "assoc_type":
            opening = f"{trait[:-1]}, " if trait.endswith(">") else f"{trait}<"
            trait = f"{opening}{member.name} = {syntax.type(member.body['type'])}>"
    if "'any" in trait:
        lifetimes = [*lifetimes, "'any"]
    return f"for<{', '.join(lifetimes)}> {trait}" if lifetimes else trait
