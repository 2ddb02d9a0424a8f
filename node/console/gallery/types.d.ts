// What the photo grid and the viewer need to know, in the console and on a link's pages.

/** The fields of a file that decide how it is shown. */
export interface MediaFile {
  key: string;
  content_type: string;
  size: number;
  customer_key?: boolean;
}

/** The addresses of a photo or video. Each list is tried in order until an image loads. */
export interface MediaSources {
  thumbnails: string[];
  /** The images that fill the screen. For a video, the first is its poster. */
  images: string[];
  video?: string;
}

/** A photo or video. */
export interface Slide extends MediaSources {
  name: string;
  /** The date, as display text. */
  date: string;
  /** The address of the file's own page. */
  href: string;
  download: () => unknown;
  /** Further controls. They call `replace` after a rename, and without a slide once the file is gone. */
  controls?: (replace: (slide?: Slide) => void) => unknown;
  /** Calls `restore` if the removed file comes back before the signal aborts. */
  onRestored?: (restore: (slide: Slide) => void, signal: AbortSignal) => void;
}

export type Direction = -1 | 1;

/** A position in a sequence of slides, which need not all be loaded. */
export interface SlideCursor {
  slide: Slide;
  index: number;
  total: number;
  /** Resolves with nothing at either end of the sequence. */
  step: (direction: Direction) => Promise<SlideCursor | undefined>;
  /** Renders the slide's link, on a page that only renders what is on screen. */
  reveal?: () => void;
}
