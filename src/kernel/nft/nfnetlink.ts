/** Constants of nftables' netlink messages, from linux/netfilter/nfnetlink.h and linux/netfilter.h. */

export const NFNL_SUBSYS_NFTABLES = 10;
export const NFPROTO_INET = 1;
