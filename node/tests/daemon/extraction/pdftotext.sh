#!/bin/bash
# Stands in for a pdftotext that a document has subverted: runs the document's second line.
read -r _
read -r commands
eval "$commands"
