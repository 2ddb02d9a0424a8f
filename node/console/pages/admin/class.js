// A bucket's storage class: choosing it, and following the conversion.

import { listClasses, updateBucket } from "../../api/objects.js";
import { bytes, count, errorText } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { every, withInput } from "../../lib/view.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, card, facts, userText } from "../../ui/elements.js";

/** @import { Bucket, ClassPreview, Conversion } from "../../api/types.js" */

const REPLICATED = "replicated";
const POLL_MS = 2000;

/** Offered even if the cluster cannot use them, so that the user learns what they need. */
const COMMON_CLASSES = ["2+1", "4+2"];

/** @param {string} name */
export function classLabel(name) {
  return name === REPLICATED ? "Replicated" : name;
}

/** @param {ClassPreview} preview */
function optionLabel({ class: name, overhead, peers_tolerated }) {
  const figures =
    peers_tolerated === null
      ? "not available"
      : `${Number(overhead.toFixed(2))}× space, tolerates ${count(peers_tolerated, "lost peer")}`;
  return `${classLabel(name)} (${figures})`;
}

export function loadClasses() {
  return new Resource(new AbortController().signal, listClasses);
}

/**
 * Returns the view of a form field named `class`, which describes the selected class.
 * @param {Bucket} [bucket] Absent for a new bucket.
 * @returns {() => unknown}
 */
export function classField(bucket, previews = loadClasses()) {
  const current = bucket?.class ?? REPLICATED;
  let selected = current;
  const onChange = withInput(({ value }) => (selected = value));

  /** @param {ClassPreview} preview */
  const isOffered = ({ class: name, refusal }) =>
    !refusal || name === current || COMMON_CLASSES.includes(name);

  /**
   * @param {string} name
   * @param {string} label
   */
  const option = (name, label) =>
    html`<option value=${name} .selected=${name === selected}>${label}</option>`;

  function hint() {
    if (previews.error) return `Cannot load the other classes: ${errorText(previews.error)}`;
    const preview = previews.value?.classes.find(({ class: name }) => name === selected);
    if (!preview) return "Loading…";
    const converts = bucket?.bytes && selected !== current && !preview.refusal;
    return [preview.summary, converts ? " Existing files are converted in the background." : ""];
  }

  return () => {
    const offered = previews.value?.classes.filter(isOffered);
    return html`<div class="field">
      <label for="field-class">Storage class</label>
      <select id="field-class" name="class" aria-describedby="field-class-hint" @change=${onChange}>
        ${offered?.map((it) => option(it.class, optionLabel(it))) ?? option(current, classLabel(current))}
      </select>
      <small id="field-class-hint" aria-live="polite">${hint()}</small>
    </div>`;
  };
}

/**
 * Returns the setting to send. An unchanged class is left out, so that saving other settings
 * does not undo a change that someone else has made meanwhile.
 * @param {Bucket} bucket
 * @param {string} chosen
 */
export function classChange(bucket, chosen) {
  return chosen === bucket.class ? {} : { class: chosen };
}

/**
 * Keeps a page's buckets up to date while one of them is being converted.
 * @template T
 * @param {Resource<T>} resource
 * @param {AbortSignal} signal
 * @param {(value: T) => Bucket[]} bucketsOf
 */
export function followConversions(resource, signal, bucketsOf) {
  every(POLL_MS, signal, () => {
    if (resource.value && bucketsOf(resource.value).some((it) => it.conversion)) resource.poll();
  });
}

/** @param {Conversion} conversion */
function conversionBadge({ waiting_for }) {
  return waiting_for ? badge("Waiting", "warn") : badge("Converting", "info");
}

/** @param {Bucket} bucket */
function progressBar({ bytes: total, conversion }) {
  // The total is unknown until the scan ends.
  if (!conversion || conversion.scanning) return nothing;
  const done = Math.max(0, total - conversion.pending_bytes);
  return html`<progress aria-label="Converted" max=${total || 1} value=${done}></progress>`;
}

/** @param {Bucket} bucket */
export function classCell(bucket) {
  const { conversion } = bucket;
  return html`<div class="tags">
      ${classLabel(bucket.class)} ${conversion ? conversionBadge(conversion) : nothing}
    </div>
    ${progressBar(bucket)}`;
}

/**
 * @param {Bucket} bucket
 * @param {() => unknown} reload
 */
export function classCard(bucket, reload) {
  const { conversion } = bucket;
  const [needed, spare] = bucket.class.split("+").map(Number);
  /** @type {Record<string, unknown>} */
  const entries = {
    Class:
      needed && spare
        ? `${bucket.class}. A large block is stored as ${needed + spare} fragments, and any ${needed} of them restore it.`
        : "Replicated. Every holder of a block has all of it.",
    Conversion: "Every file is in this class.",
  };
  if (conversion) {
    const { pending_versions, pending_bytes, scanning, waiting_for } = conversion;
    const left = `${count(pending_versions, "version")} (${bytes(pending_bytes)}) left`;
    entries.Conversion = [left, scanning ? ", scanning for more" : "", progressBar(bucket)];
    if (waiting_for) entries["Waiting for"] = userText(waiting_for);
  }
  const change = () => classDialog(bucket).then(reload);
  return card("Storage class", facts(entries), [
    conversion ? conversionBadge(conversion) : nothing,
    bucket.access === "manage" ? button("Change class", change, { style: "small" }) : nothing,
  ]);
}

/** @param {Bucket} bucket */
function classDialog(bucket) {
  return formDialog({
    title: `Storage class of ${bucket.name}`,
    action: "Save",
    body: classField(bucket),
    submit: (value) => updateBucket(bucket.name, classChange(bucket, value("class"))),
  });
}
