"""Creates certificates with openssl. NAME.pem has its key in NAME.key, in the working directory."""

from harness.processes import run


def create(name, *options):
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", f"{name}.key"]
    run("openssl", "req", "-x509", *key, "-subj", f"/O={name}", "-out", f"{name}.pem", *options)


def sign(name, issuer, alternative_name):
    extensions = [f"subjectAltName={alternative_name}", "basicConstraints=CA:FALSE", "extendedKeyUsage=serverAuth"]
    create(name, "-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key", *(f"-addext={it}" for it in extensions))
