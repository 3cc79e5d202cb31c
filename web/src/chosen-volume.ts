// The volume whose page was open last in this browser tab. It stays in the menu.
import { useContext, useEffect, useSyncExternalStore } from "react";
import { events, UserContext } from "./api";

const useKey = () => `claudefs-volume-${useContext(UserContext).name}`;

function subscribe(listener: () => void) {
  events.addEventListener("volume-chosen", listener);
  return () => events.removeEventListener("volume-chosen", listener);
}

export function useChosenVolume(): string | null {
  const key = useKey();
  return useSyncExternalStore(subscribe, () => sessionStorage.getItem(key));
}

// "" forgets the choice, and undefined keeps it.
export function useChoose(volume: string | undefined) {
  const key = useKey();
  useEffect(() => {
    if (volume === undefined) return;
    sessionStorage.setItem(key, volume);
    events.dispatchEvent(new Event("volume-chosen"));
  }, [key, volume]);
}
