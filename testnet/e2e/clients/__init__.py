"""Suites for WebDAV clients, single sign-on and off-site copies."""
