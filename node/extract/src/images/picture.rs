//! Shrinks, turns and encodes decoded pixels.

use std::iter::Peekable;
use std::vec;

use image_webp::{ColorType, EncoderParams, WebPEncoder};

/// The WebP quality, on the encoder's scale of 0 to 100.
const QUALITY: u8 = 85;

/// Rows of RGBA pixels.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Picture {
    pub(super) width: usize,
    pub(super) height: usize,
    pub(super) pixels: Vec<[u8; 4]>,
}

impl Picture {
    /// Applies an EXIF orientation.
    pub(super) fn upright(self, orientation: u16) -> Self {
        let (swaps_axes, flips_x, flips_y) = match orientation {
            2 => (false, true, false),
            3 => (false, true, true),
            4 => (false, false, true),
            5 => (true, false, false),
            6 => (true, false, true),
            7 => (true, true, true),
            8 => (true, true, false),
            _ => return self,
        };
        let (width, height) =
            if swaps_axes { (self.height, self.width) } else { (self.width, self.height) };
        let mut pixels = Vec::with_capacity(self.pixels.len());
        for row in 0..height {
            for column in 0..width {
                let (x, y) = if swaps_axes { (row, column) } else { (column, row) };
                let x = if flips_x { self.width - 1 - x } else { x };
                let y = if flips_y { self.height - 1 - y } else { y };
                pixels.push(self.pixels[y * self.width + x]);
            }
        }
        Self { width, height, pixels }
    }

    /// Returns a binary PGM file, in which transparent areas are white.
    pub(super) fn encode_grey(self) -> Vec<u8> {
        let mut file = format!("P5\n{} {}\n255\n", self.width, self.height).into_bytes();
        file.extend(self.pixels.iter().map(|pixel| {
            let [r, g, b, alpha] = pixel.map(u32::from);
            let darkness = 255 - (77 * r + 150 * g + 29 * b) / 256;
            u8::try_from(255 - darkness * alpha / 255).unwrap_or(u8::MAX)
        }));
        file
    }

    /// Returns a lossy WebP file without metadata.
    pub(super) fn encode(self) -> Result<Vec<u8>, String> {
        let is_opaque = self.pixels.iter().all(|pixel| pixel[3] == u8::MAX);
        let (color, samples) = if is_opaque {
            let rgb: Vec<[u8; 3]> = self.pixels.iter().map(|&[r, g, b, _]| [r, g, b]).collect();
            (ColorType::Rgb8, rgb.into_flattened())
        } else {
            (ColorType::Rgba8, self.pixels.into_flattened())
        };
        let mut params = EncoderParams::default();
        params.use_lossy = true;
        params.lossy_quality = QUALITY;
        let mut file = Vec::new();
        let mut encoder = WebPEncoder::new(&mut file);
        encoder.set_params(params);
        let [width, height] = [self.width, self.height].map(|it| u32::try_from(it).unwrap_or(0));
        encoder.encode(&samples, width, height, color).map_err(|error| error.to_string())?;
        Ok(file)
    }
}

/// The overlap of a source pixel with a target pixel, along one axis.
struct Overlap {
    source: usize,
    target: usize,
    weight: u64,
}

/// Lists the overlaps in order. The weights of each target pixel add up to `sources`.
fn overlaps(sources: usize, targets: usize) -> Vec<Overlap> {
    let mut found = Vec::new();
    let mut at = 0;
    while at < sources * targets {
        let source = at / targets;
        let target = at / sources;
        let end = ((source + 1) * targets).min((target + 1) * sources);
        found.push(Overlap { source, target, weight: (end - at) as u64 });
        at = end;
    }
    found
}

/// Scales an image row by row. Each target pixel is the average of the area that it covers.
pub(super) struct Scaler {
    columns: Vec<Overlap>,
    rows: Peekable<vec::IntoIter<Overlap>>,
    source_pixels: u64,
    source_row: usize,
    /// The target row in progress. Colours are weighted by opacity, so invisible ones do not show.
    sums: Vec<[u64; 4]>,
    picture: Picture,
}

impl Scaler {
    /// Fits `width` by `height` pixels, both non-zero, into a square of `edge`.
    pub(super) fn new(width: usize, height: usize, edge: usize) -> Self {
        let longer = width.max(height);
        // The encoder garbles the last row or column if their number is odd.
        let fit = |side: usize| (side * edge.min(longer) / longer).max(1).next_multiple_of(2);
        let picture = Picture {
            width: fit(width),
            height: fit(height),
            pixels: Vec::with_capacity(fit(width) * fit(height)),
        };
        Self {
            columns: overlaps(width, picture.width),
            rows: overlaps(height, picture.height).into_iter().peekable(),
            source_pixels: (width * height) as u64,
            source_row: 0,
            sums: vec![[0; 4]; picture.width],
            picture,
        }
    }

    /// Adds the next row. Its pixels have 1 to 4 channels: grey or RGB, and optionally opacity.
    pub(super) fn push(&mut self, row: &[u8], channels: usize) {
        let number = self.source_row;
        self.source_row += 1;
        while let Some(vertical) = self.rows.next_if(|overlap| overlap.source == number) {
            for column in &self.columns {
                let [r, g, b, alpha] = match row[column.source * channels..][..channels] {
                    [grey] => [grey, grey, grey, u8::MAX],
                    [grey, alpha] => [grey, grey, grey, alpha],
                    [r, g, b] => [r, g, b, u8::MAX],
                    [r, g, b, alpha] => [r, g, b, alpha],
                    _ => [0; 4],
                };
                let weight = vertical.weight * column.weight * u64::from(alpha);
                let sum = &mut self.sums[column.target];
                sum[0] += weight * u64::from(r);
                sum[1] += weight * u64::from(g);
                sum[2] += weight * u64::from(b);
                sum[3] += weight;
            }
            if self.rows.peek().is_none_or(|next| next.target != vertical.target) {
                self.finish_row();
            }
        }
    }

    fn finish_row(&mut self) {
        let mean = |sum: u64, weight: u64| {
            u8::try_from((sum + weight / 2) / weight.max(1)).unwrap_or(u8::MAX)
        };
        for sum in &mut self.sums {
            let [r, g, b, weight] = std::mem::take(sum);
            let alpha = mean(weight, self.source_pixels);
            self.picture.pixels.push([mean(r, weight), mean(g, weight), mean(b, weight), alpha]);
        }
    }

    /// Returns `None` if rows are missing.
    pub(super) fn finish(mut self) -> Option<Picture> {
        self.rows.next().is_none().then_some(self.picture)
    }
}

#[cfg(test)]
mod tests {
    use super::{Picture, Scaler};

    fn scale(samples: &[u8], width: usize, channels: usize, edge: usize) -> Picture {
        let mut scaler = Scaler::new(width, samples.len() / channels / width, edge);
        samples.chunks(width * channels).for_each(|row| scaler.push(row, channels));
        scaler.finish().unwrap()
    }

    fn greys(picture: &Picture) -> Vec<u8> {
        picture.pixels.iter().map(|pixel| pixel[0]).collect()
    }

    #[test]
    fn every_shape_keeps_its_colour_and_fits() {
        for width in 1..20 {
            for height in 1..20 {
                let picture = scale(&[10, 200, 255].repeat(width * height), width, 3, 8);
                assert!([picture.width, picture.height].iter().all(|it| [2, 4, 6, 8].contains(it)));
                let expected = vec![[10, 200, 255, 255]; picture.width * picture.height];
                assert_eq!(picture.pixels, expected, "{width} by {height}");
            }
        }
    }

    #[test]
    fn averages_by_area_and_ignores_invisible_colours() {
        assert_eq!(greys(&scale(&[0, 90, 180].repeat(3), 3, 1, 2)), [30, 150, 30, 150]);
        let picture = scale(&[200, 255, 0, 0].repeat(8), 4, 2, 2);
        assert_eq!(picture.pixels, [[200, 200, 200, 128]; 4]);
    }

    #[test]
    fn missing_rows_give_no_picture() {
        let mut scaler = Scaler::new(2, 2, 2);
        scaler.push(&[0, 0], 1);
        assert_eq!(scaler.finish(), None);
    }

    #[test]
    fn applies_all_eight_orientations() {
        for (orientation, width, expected) in [
            (1, 3, b"abcdef"),
            (2, 3, b"cbafed"),
            (3, 3, b"fedcba"),
            (4, 3, b"defabc"),
            (5, 2, b"adbecf"),
            (6, 2, b"daebfc"),
            (7, 2, b"fcebda"),
            (8, 2, b"cfbead"),
        ] {
            let pixels = b"abcdef".map(|letter| [letter; 4]).to_vec();
            let turned = Picture { width: 3, height: 2, pixels }.upright(orientation);
            assert_eq!((turned.width, greys(&turned)), (width, expected.to_vec()), "{orientation}");
        }
    }
}
