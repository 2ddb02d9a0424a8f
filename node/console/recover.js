// Reloads the page if its scripts or styles fail to load. That happens when the page came from one
// version of Shoal and they are requested from another, as during an upgrade. Every version serves
// this file at the same address, so it must work with any version's page and import nothing.

{
  const RELOADS_KEY = "shoal.reloads";
  const RELOADS_MAX = 5;
  const PAUSE_MS = 500;
  let hasFailed = false;

  addEventListener(
    "error",
    ({ target }) => {
      if (target instanceof Element && target.matches("script, [rel=stylesheet]")) hasFailed = true;
    },
    { capture: true },
  );

  addEventListener("load", () => {
    try {
      const reloads = Number(sessionStorage.getItem(RELOADS_KEY));
      if (hasFailed && reloads < RELOADS_MAX) {
        sessionStorage.setItem(RELOADS_KEY, String(reloads + 1));
        setTimeout(() => location.reload(), reloads * PAUSE_MS);
      } else sessionStorage.removeItem(RELOADS_KEY);
    } catch {
      // Without storage the reloads could not be counted, so the page leaves them to the user.
    }
  });
}
