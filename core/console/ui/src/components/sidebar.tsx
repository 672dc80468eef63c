// Navigation, the theme switch and the user.
import { call, setToken } from "../lib/api";
import { useSession } from "../lib/hooks";
import { clearLagHistory } from "../lib/lag-history";
import { href } from "../lib/router";
import { toast } from "./forms";
import { Badge } from "./layout";

/** Each section's view, label, and icon on a 16 by 16 grid. */
const SECTIONS = [
  ["", "Cluster", "M1.5 8h3l2-5 3 10 2-5h3"],
  ["topics", "Topics", "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3"],
  ["groups", "Consumer groups", "M2 8h5M14 3H7v10h7M7 8h7"],
  ["queues", "Queues", "M2 4v8M5 4v8M8 8h6M11 5l3 3-3 3"],
  ["transactions", "Transactions", "M2 5h12l-3-3M14 11H2l3 3"],
  ["queries", "Queries", "M2 2h5v4H2zM9 10h5v4H9zM4.5 6v6H9"],
  ["sql", "SQL", "M2 4l4 4-4 4M8 12h6"],
  ["schemas", "Schemas", "M6 2H4v4L2 8l2 2v4h2M10 2h2v4l2 2-2 2v4h-2"],
  ["security", "Users and ACLs", "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2"],
] as const;

export function applyTheme() {
  document.documentElement.style.colorScheme = localStorage.getItem("theme") ?? "";
}

function signOut() {
  const forget = () => {
    sessionStorage.clear();
    clearLagHistory();
    setToken("");
  };
  call("session/sign-out")
    .catch(() => toast("The console is unreachable"))
    .finally(forget);
}

export function Sidebar({ section }: { section?: string }) {
  const { user, write, mechanisms, version } = useSession();
  const setTheme = (theme: string) => {
    localStorage.setItem("theme", theme);
    // The browser notifies only the other tabs.
    dispatchEvent(new Event("storage"));
  };
  return (
    <header class="sidebar">
      <a class="brand row" href={href("")}>
        <img src="icon.svg" alt="" width={26} height={26} />
        Wellhead
      </a>
      <nav aria-label="Main">
        {SECTIONS.map(([view, label, icon]) => (
          <a key={view} class="row" href={href(view)} aria-current={view === section && "page"}>
            <svg viewBox="0 0 16 16" aria-hidden="true">
              <path d={icon} />
            </svg>
            {label}
          </a>
        ))}
      </nav>
      <div class="account">
        <div class="list">
          {user && <strong>{user}</strong>}
          <Badge tone={write ? "warn" : "plain"}>{write ? "Changes enabled" : "Read-only"}</Badge>
        </div>
        {mechanisms.length > 0 && (
          <button type="button" onClick={signOut}>
            Sign out
          </button>
        )}
        <select
          aria-label="Theme"
          value={localStorage.getItem("theme") ?? ""}
          onChange={(event) => setTheme(event.currentTarget.value)}
        >
          <option value="">System theme</option>
          <option value="light">Light</option>
          <option value="dark">Dark</option>
        </select>
        <small class="muted">
          {version} · <a href="licenses.txt">Licenses</a>
        </small>
      </div>
    </header>
  );
}
