/** A name that wraps between its parts. Browsers by themselves wrap only after a space or a hyphen. */

export function Breakable({ text }: { readonly text: string }) {
  return (
    <>{text.split(/(?<=[_:/@])|(?<=[a-z]\.)/).flatMap((part, n) => [part, <wbr key={n} />])}</>
  );
}
