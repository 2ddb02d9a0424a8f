// Ordinary users: restricted, and with a home.

/** Returns an API client like `cluster` that acts as a new user, with their `name` and `home`. */
export async function createMember(cluster, name) {
  await cluster.api("POST", "users", { name, restricted: true });
  const { token } = await cluster.api("POST", "tokens", { user: name, label: "Laptop" });
  const member = Object.assign(Object.create(cluster), { name, token });
  member.home = (await member.api("POST", "home")).bucket;
  return member;
}

/** Shares a file or folder of one member's home with another member. */
export function shareFromHome(owner, key, recipient, access) {
  return owner.api("POST", "file-grants", {
    bucket: owner.home,
    key,
    user: recipient.name,
    access,
  });
}
