"""Creates certificates with openssl. NAME.pem has its key in NAME.key, in the working directory."""

from pathlib import Path

from harness.processes import run


def create(name: str, *options: str) -> Path:
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", f"{name}.key"]
    run("openssl", "req", "-x509", *key, "-subj", f"/O={name}", "-out", f"{name}.pem", *options)
    return Path(f"{name}.pem").resolve()


def sign(name: str, issuer: str, alternative_name: str) -> None:
    extensions = [f"subjectAltName={alternative_name}", "basicConstraints=CA:FALSE", "extendedKeyUsage=serverAuth"]
    create(name, "-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key", *(f"-addext={it}" for it in extensions))
