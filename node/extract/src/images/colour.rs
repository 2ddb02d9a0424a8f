//! Converts pixels to sRGB, so that a thumbnail needs none of its source's metadata.
//! An invalid profile is ignored, as it is in browsers.

use std::sync::LazyLock;

use qcms::{CIE_xyY, CIE_xyYTRIPLE, DataType, Intent, Profile, Transform};

/// The CIE x and y coordinates of white, red, green and blue.
type Chromaticities = [[f64; 2]; 4];

const D65: [f64; 2] = [0.3127, 0.3290];
const ADOBE_RGB: Chromaticities = [D65, [0.64, 0.33], [0.21, 0.71], [0.15, 0.06]];
const DISPLAY_P3: Chromaticities = [D65, [0.68, 0.32], [0.265, 0.69], [0.15, 0.06]];
const BT_2020: Chromaticities = [D65, [0.708, 0.292], [0.17, 0.797], [0.131, 0.046]];

const ADOBE_GAMMA: f32 = 2.2;

/// Memory per byte of a profile. Its tables are widened to floating point and copied.
const TABLE_BYTES_PER_BYTE: usize = 16;

static SRGB: LazyLock<Profile> = LazyLock::new(|| {
    let mut profile = *Profile::new_sRGB();
    profile.precache_output_transform();
    profile
});

/// The colour space that an image declares.
pub(crate) enum ColourSpace {
    Icc(Vec<u8>),
    AdobeRgb,
    /// Other primaries with the transfer curve of sRGB.
    Primaries(Chromaticities),
}

impl ColourSpace {
    /// Interprets the content of a HEIF file's `colr` box.
    pub(crate) fn from_heif(content: &[u8]) -> Option<Self> {
        match content.split_first_chunk::<4>()? {
            (b"prof" | b"rICC", profile) => Some(Self::Icc(profile.to_vec())),
            (b"nclx", [0, primaries, ..]) => Self::from_code_point(*primaries),
            _ => None,
        }
    }

    pub(super) fn from_png(info: &png::Info<'_>) -> Option<Self> {
        if let Some(profile) = &info.icc_profile {
            return Some(Self::Icc(profile.to_vec()));
        }
        if let Some(code_points) = &info.coding_independent_code_points {
            return Self::from_code_point(code_points.color_primaries);
        }
        let source = info.chromaticities().filter(|_| info.srgb.is_none())?;
        let points = [source.white, source.red, source.green, source.blue];
        Some(Self::Primaries(points.map(|(x, y)| [x, y].map(|it| f64::from(it.into_value())))))
    }

    /// Interprets the wide-gamut primaries of ITU-T H.273 that cameras use.
    fn from_code_point(primaries: u8) -> Option<Self> {
        match primaries {
            9 => Some(Self::Primaries(BT_2020)),
            12 => Some(Self::Primaries(DISPLAY_P3)),
            _ => None,
        }
    }

    /// Returns an upper estimate of the memory that the tables of a profile take.
    pub(super) fn table_bytes(&self) -> usize {
        if let Self::Icc(profile) = self { profile.len() * TABLE_BYTES_PER_BYTE } else { 0 }
    }

    /// Converts RGB or grey pixels. CMYK pixels have passed through [`InkConverter`] and stay as they are.
    pub(super) fn convert(&self, pixels: &mut [[u8; 4]]) {
        if let Some(transform) = to_srgb(self.rgb_profile(), DataType::RGBA8, DataType::RGBA8) {
            transform.apply(pixels.as_flattened_mut());
        } else if let Some(transform) =
            to_srgb(self.icc(b"GRAY"), DataType::GrayA8, DataType::RGBA8)
            && pixels.iter().all(|[r, g, b, _]| r == g && g == b)
        {
            let greys: Vec<[u8; 2]> = pixels.iter().map(|pixel| [pixel[0], pixel[3]]).collect();
            transform.convert(greys.as_flattened(), pixels.as_flattened_mut());
        }
    }

    fn rgb_profile(&self) -> Option<Box<Profile>> {
        match self {
            Self::Icc(_) => self.icc(b"RGB "),
            Self::AdobeRgb => {
                let (white, primaries) = colorants(&ADOBE_RGB);
                let gamma = ADOBE_GAMMA;
                Profile::new_rgb_with_gamma_set(white, primaries, gamma, gamma, gamma)
            }
            Self::Primaries(points) => {
                let (white, primaries) = colorants(points);
                let curve: Vec<u16> = (0..=u8::MAX).map(srgb_to_linear).collect();
                Profile::new_rgb_with_table(white, primaries, &curve)
            }
        }
    }

    /// Parses the ICC profile if it is for the colour model `model`. qcms does not check that a
    /// profile fits the pixels.
    fn icc(&self, model: &[u8]) -> Option<Box<Profile>> {
        let Self::Icc(profile) = self else { return None };
        if profile.get(16..20)? == model { Profile::new_from_slice(profile, false) } else { None }
    }
}

fn to_srgb(source: Option<Box<Profile>>, from: DataType, to: DataType) -> Option<Transform> {
    let source = source?;
    Transform::new_to(&source, &SRGB, from, to, Intent::Perceptual)
}

fn colorants(points: &Chromaticities) -> (CIE_xyY, CIE_xyYTRIPLE) {
    let [white, red, green, blue] = points.map(|[x, y]| CIE_xyY { x, y, Y: 1.0 });
    (white, CIE_xyYTRIPLE { red, green, blue })
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn srgb_to_linear(sample: u8) -> u16 {
    let value = f32::from(sample) / 255.0;
    let linear = if value <= 0.04045 { value / 12.92 } else { ((value + 0.055) / 1.055).powf(2.4) };
    (linear * f32::from(u16::MAX)).round() as u16
}

/// Converts rows of CMYK pixels, in which 0 means no ink, to sRGB.
pub(super) struct InkConverter {
    transform: Option<Transform>,
    rgb: Vec<[u8; 3]>,
}

impl InkConverter {
    pub(super) fn new(space: Option<&ColourSpace>) -> Self {
        let profile = space.and_then(|space| space.icc(b"CMYK"));
        Self { transform: to_srgb(profile, DataType::CMYK, DataType::RGB8), rgb: Vec::new() }
    }

    pub(super) fn convert(&mut self, inks: &[u8]) -> &[u8] {
        self.rgb.resize(inks.len() / 4, [0; 3]);
        if let Some(transform) = &self.transform {
            transform.convert(inks, self.rgb.as_flattened_mut());
        } else {
            for (rgb, &[c, m, y, black]) in self.rgb.iter_mut().zip(inks.as_chunks::<4>().0) {
                let reflected = |ink: u8| u16::from(!ink) * u16::from(!black) / 255;
                *rgb = [c, m, y].map(|ink| u8::try_from(reflected(ink)).unwrap_or(u8::MAX));
            }
        }
        self.rgb.as_flattened()
    }
}
