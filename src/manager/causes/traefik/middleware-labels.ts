/** The labels with which a route does the work of Traefik's middlewares. Pure. */
import type { Label } from "../../../shared/cluster/labels/label.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Header } from "../../../shared/cluster/labels/route-option-values.ts";
import { type HttpRoute, keyIn } from "../../../shared/cluster/routes/http-labels.ts";
import type { Settings } from "./traefik-settings.ts";

/** A middleware's work that a route does not do. */
export interface Gap {
  /** The middleware's type. */
  readonly type: string;
  /** The key of the missing label. Undefined if Weft has none. */
  readonly key: string | undefined;
}

type Replacement = readonly [key: string | undefined, isPresent: boolean];

const NONE: Replacement = [undefined, false];
const NOT_NEEDED: Replacement = [undefined, true];
/** The proxy sets these by itself. */
const FORWARDING_HEADER = /^x-(?:forwarded-(?:for|host|port|proto)|real-ip)$/;
/** The options of the middleware `headers` that stand for one header of the response. */
const RESPONSE_HEADERS: ReadonlyMap<string, string> = new Map([
  ["framedeny", "x-frame-options"],
  ["customframeoptionsvalue", "x-frame-options"],
  ["contenttypenosniff", "x-content-type-options"],
  ["browserxssfilter", "x-xss-protection"],
  ["custombrowserxssvalue", "x-xss-protection"],
  ["contentsecuritypolicy", "content-security-policy"],
  ["contentsecuritypolicyreportonly", "content-security-policy-report-only"],
  ["referrerpolicy", "referrer-policy"],
  ["featurepolicy", "feature-policy"],
  ["permissionspolicy", "permissions-policy"],
]);

/** Compares no values, such as users or networks. `all`: the routes of the same service. */
export function gapsOf(
  middleware: Settings,
  route: HttpRoute,
  all: readonly HttpRoute[],
): readonly Gap[] {
  return [...middleware].flatMap(([setting, value]) => {
    const [type = "", option = "", ...rest] = setting.split(".");
    const [key, isPresent] =
      type === "headers" ? ofHeaders(option, rest.join("."), route) : ofType(type, route, all);
    const isOff = rest.length === 0 && value.toLowerCase() === "false";
    return isPresent || isOff ? [] : { type, key };
  });
}

function ofType(type: string, route: HttpRoute, all: readonly HttpRoute[]): Replacement {
  const { auth, strip, compress, redirect } = route.options ?? {};
  const option = (label: Label, isPresent: boolean): Replacement => [
    keyIn(route, label),
    isPresent,
  ];
  // No request of a redirect reaches a task.
  if (redirect !== undefined) return NOT_NEEDED;
  switch (type) {
    case "basicauth":
    case "digestauth":
      return option(LABELS.httpAuth, auth !== undefined);
    case "ipallowlist":
    case "ipwhitelist":
      return [LABELS.publishAllow.name, route.allow !== undefined];
    case "stripprefix":
      return option(
        LABELS.httpStrip,
        all.some(({ options }) => options?.strip) && (strip === true || route.path === undefined),
      );
    case "compress":
      return option(LABELS.httpCompress, compress === true);
    case "redirectscheme":
      return option(LABELS.httpTLS, route.tls !== "off");
    case "redirectregex":
      return [
        keyIn({ name: "ROUTE" }, LABELS.httpRedirect),
        all.some(({ options }) => options?.redirect),
      ];
    default:
      return type === "chain" || type === "retry" ? NOT_NEEDED : NONE;
  }
}

function ofHeaders(option: string, name: string, route: HttpRoute): Replacement {
  const { requestHeaders = [], responseHeaders = [], hsts, redirect } = route.options ?? {};
  const header = (label: Label, given: readonly Header[], wanted: string): Replacement => [
    `${keyIn(route, label)}.${wanted}`,
    given.some((each) => each.name.toLowerCase() === wanted),
  ];
  if (redirect !== undefined || FORWARDING_HEADER.test(name)) return NOT_NEEDED;
  if (option === "customrequestheaders")
    return header(LABELS.httpRequestHeader, requestHeaders, name);
  const response = option === "customresponseheaders" ? name : RESPONSE_HEADERS.get(option);
  if (response !== undefined) return header(LABELS.httpResponseHeader, responseHeaders, response);
  if (/^(?:force)?sts/.test(option)) return [keyIn(route, LABELS.httpHSTS), hsts !== undefined];
  if (option.startsWith("ssl")) return [keyIn(route, LABELS.httpTLS), route.tls !== "off"];
  // The others only adjust these options, except those of CORS.
  return option.startsWith("accesscontrol") ? NONE : NOT_NEEDED;
}

/** Whether the middleware may keep clients out. Any from a file may. */
export function mayRestrict(middleware: Settings | undefined): boolean {
  if (middleware === undefined) return true;
  return [...middleware.keys()].some((key) => /^(?:\w+auth|ip\w+list|plugin)\./.test(key));
}
