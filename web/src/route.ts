// The URL's fragment selects the page, so deep links work under any path.
import { useSyncExternalStore } from "react";

function onHashChange(listener: () => void) {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

// The segments of the fragment: ["volumes", "home", "trash"] for #/volumes/home/trash.
export const useRoute = () =>
  useSyncExternalStore(onHashChange, () => location.hash)
    .split("/")
    .slice(1)
    .map(decode);

export const linkTo = (...segments: (string | number)[]) =>
  `#/${segments
    .filter((segment) => segment !== "")
    .map(encodeURIComponent)
    .join("/")}`;

export const go = (...segments: (string | number)[]) => location.assign(linkTo(...segments));
