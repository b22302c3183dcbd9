/** The command that loads nftables rules from stdin. Node.js gives a child a socket there, which nft 0.9.8 cannot open. */
export const NFT_FROM_STDIN = ["sh", "-c", "cat | nft -f -"] as const;
