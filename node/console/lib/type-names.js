// Plain names for the types of files.

/** @type {[name: string, mediaType: RegExp, extensions: string][]} */
const TYPES = [
  ["Folder", /^(inode\/|application\/x-)directory/, ""],
  ["PDF document", /^application\/pdf/, "pdf"],
  ["Word document", /ms-?word|wordprocessingml/, "doc docm docx"],
  ["Document", /opendocument\.text|\/rtf/, "odt pages rtf"],
  ["Spreadsheet", /ms-excel|spreadsheet|\/csv/, "csv numbers ods tsv xls xlsm xlsx"],
  ["Presentation", /ms-powerpoint|presentation/, "odp ppt pptx"],
  ["E-book", /\/epub/, "epub mobi"],
  ["E-mail", /^message\/|ms-outlook/, "eml mbox msg"],
  ["Web page", /\/x?html/, "htm html"],
  ["Archive", /\/(x-)?(7z|bzip2|g?zip|tar|xz|zstd)\b/, "7z bz2 gz rar tar tgz xz zip zst"],
  ["Image", /^image\//, "avif bmp dng gif heic heif jpeg jpg png svg tif tiff webp"],
  ["Video", /^video\//, "3gp avi m4v mkv mov mp4 mpg webm wmv"],
  ["Audio", /^audio\//, "flac m4a mp3 ogg opus wav"],
  ["Text", /^text\//, "log md txt"],
];

/**
 * A known extension takes precedence, because many clients store every file under one media type.
 * @param {{ key: string, content_type: string }} file
 */
export function typeName({ key, content_type }) {
  const extension = /[^/]\.([a-z\d]{1,8})$/.exec(key.toLowerCase())?.[1];
  const known =
    TYPES.find(([, , extensions]) => extension && extensions.split(" ").includes(extension)) ??
    TYPES.find(([, mediaType]) => mediaType.test(content_type.toLowerCase()));
  return known?.[0] ?? (extension ? `${extension.toUpperCase()} file` : "File");
}
