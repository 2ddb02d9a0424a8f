#!/bin/bash
# Stands in for a pdftotext that a document has subverted: runs the document's second line.
read -r _
read -r commands
# The sample on which the daemon tries the program.
[[ $commands == % ]] && commands="echo Shoal"
eval "$commands"
