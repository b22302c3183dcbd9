/** The browser cannot restore the scroll position after a reload, because the page is empty until the state arrives. */
import { useLayoutEffect } from "preact/hooks";

export function useKeptScrollPosition(isDrawn: boolean): void {
  useLayoutEffect(() => {
    if (!isDrawn) return;
    const kept = sessionStorage.getItem(location.href);
    if (kept !== null) scrollTo(0, Number(kept));
    const keep = () => sessionStorage.setItem(location.href, String(scrollY));
    addEventListener("pagehide", keep);
    return () => removeEventListener("pagehide", keep);
  }, [isDrawn]);
}
