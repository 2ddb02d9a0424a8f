// Command lines that the user copies into a terminal.

/**
 * Joins words for a POSIX shell, and quotes those that need it.
 * @param {string[]} words
 */
export function commandLine(...words) {
  return words
    .map((word) => (/^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(" ");
}
