/** Only neighbouring releases work together. These texts refuse Weft 0.1.0. */

export const FIRST_VERSION_NODE =
  "the node runs Weft 0.1.0, which does not work with this manager: upgrade the node";
export const FIRST_VERSION_MANAGER =
  "the manager runs Weft 0.1.0, which does not work with this node: upgrade the manager";
