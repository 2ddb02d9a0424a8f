// The JSON documents for passwords, invitations, sessions and groups.

import type { User } from "./types.js";

export interface Account extends User {
  password_changed: string | null;
  invitation_expires: string | null;
  groups: string[];
}

export interface Invitation {
  user: string;
  expires: string;
}

export interface BrowserSession {
  id: string;
  user: string;
  token: string | null;
  created: string;
  expires: string;
  address: string | null;
  client: string;
  current: boolean;
}

export interface Group {
  name: string;
  created: string;
  member_count: number;
}

/** A share, link or follow that depends on a user's account. */
export interface Given {
  kind: "share" | "link" | "follow";
  bucket: string;
  key: string;
  recipient?: string;
  giver: string;
}
