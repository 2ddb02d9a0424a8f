// A status feed that a test controls, for states that are slow or hard to produce.

/** Call it before the console loads. Returns a function that sends a status to the open page. */
export async function controlFeed(page) {
  await page.addInitScript(() => {
    window.EventSource = class extends EventTarget {
      constructor() {
        super();
        window.feed = this;
      }

      close() {
        if (window.feed === this) window.feed = undefined;
      }
    };
    // Like a peer, it repeats the status, also to a page that opens later.
    setInterval(() => {
      const data = sessionStorage.getItem("status");
      if (data) window.feed?.dispatchEvent(new MessageEvent("status", { data }));
    }, 200);
  });
  return (status) =>
    page.evaluate((data) => sessionStorage.setItem("status", data), JSON.stringify(status));
}
