"""Checks the types of constants and the signatures of functions."""

from dataclasses import replace

from generics import Generics
from report import Report
from rustdoc import Item, UnsupportedError
from syntax import Syntax, UnnameableError

# Rustdoc does not record whether the future of an `async fn` is `Send`, so the check requires it of all but these.
LOCAL_FUTURES = {
    "shoal_testnet::bench::main",
    "shoal_testnet::chaos::run",
    "shoal_testnet::chaos::run_with",
    "shoal_testnet::harness::Testnet::add",
    "shoal_testnet::harness::Testnet::begin_add",
    "shoal_testnet::harness::Testnet::restart",
    "shoal_testnet::harness::Testnet::restart_all",
    "shoal_testnet::harness::Testnet::start",
    "shoal_testnet::harness::Testnet::up",
    "shoal_testnet::harness::Testnet::up_with_tls",
    "shoal_testnet::plot::main",
    "shoal_testnet::sim::scenario::host::Host::call",
}


def check_value(report: Report, syntax: Syntax, path: str, item: Item, outer: Generics) -> None:
    """`outer` holds the generics of the enclosing `impl` or trait."""
    try:
        if item.kind == "function":
            _check_function(report, syntax, path, item, outer)
        else:
            assertion = f"is::<{syntax.type(item.body['type'])}>(&{path})"
            report.add(outer.check("", assertion) if outer.parameters else f"const _: () = {assertion};")
    except UnnameableError as error:
        report.add(outer.check("", f"let _ = {path};"))
        report.omissions.add(f"the type of {path}: {error}")


def _check_function(report: Report, syntax: Syntax, path: str, item: Item, outer: Generics) -> None:
    header = item.body["header"]
    if header["is_unsafe"] or header["abi"] != "Rust":
        raise UnsupportedError(f"cannot call {path}, which is unsafe or extern")
    own = syntax.generics(item.body["generics"])
    generics = outer + own
    parameters = item.body["sig"]["inputs"]
    inputs = [syntax.type(parameter) for _, parameter in parameters]
    output = syntax.output(item.body["sig"]["output"])

    # The check is not a method, so it must name the lifetime that the output borrows from `self`.
    if parameters and parameters[0][0] == "self" and (receiver := parameters[0][1].get("borrowed_ref")):
        borrowing = replace(syntax, elided=receiver["lifetime"] or "'this")
        if (borrowed := borrowing.output(item.body["sig"]["output"])) != output:
            output = borrowed
            inputs[0] = borrowing.type(parameters[0][1])
            generics += Generics((borrowing.elided,))

    # A function pointer allows no coercion of arguments, so it is stricter than a call.
    pointer = f"fn({', '.join(inputs)}){output}"
    qualifiers = "const " if header["is_const"] else "async " if header["is_async"] else ""
    if not (qualifiers or outer.parameters or own.parameters or "impl " in pointer):
        binder = f"for{generics.parameters} " if generics.lifetimes else ""
        report.add(f"const _: {binder}{pointer} = {path};")
        return

    arguments = {f"a{position}": written for position, written in enumerate(inputs)}
    turbofish = f"::<{', '.join(own.types)}>" if own.types else ""
    call = f"{path}{turbofish}({', '.join(arguments)})"
    if header["is_async"] and path in LOCAL_FUTURES:
        report.omissions.add(f"whether the future of {path} is Send: it is not always Send in the release")
        call = f"{call}.await"
    elif header["is_async"]:
        call = f"send({call}).await"
    declared = ", ".join(f"{name}: {written}" for name, written in arguments.items())
    report.add(generics.check(declared, call, output, qualifiers))
