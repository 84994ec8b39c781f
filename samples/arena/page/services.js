// The grains that the page calls. `lint` generates their types.

/** @import * as api from "./api.js" */

/** @type {typeof api.Login} */
export const Login = { name: "kit.Login" };
/** @type {typeof api.Account} */
export const Account = { name: "kit.Account" };
/** @type {typeof api.Seeker} */
export const Seeker = { name: "kit.Seeker" };
/** @type {typeof api.Wallet} */
export const Wallet = { name: "kit.Wallet" };
/** @type {typeof api.Rank} */
export const Rank = { name: "kit.Rank" };
/** @type {typeof api.Duel} */
export const Duel = { name: "arena.Duel" };
/** @type {typeof api.Market} */
export const Market = { name: "arena.Market" };
