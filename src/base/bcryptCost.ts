// The cost of hashing a password, which a flag or an option of the library sets.

export const bcryptCostDefault = 10;

/**
 * As in etcd, a cost that bcrypt does not support selects the default.
 * @param name the flag or option, for the warning.
 */
export function selectBcryptCost(cost: number, name: string, warn: (text: string) => void): number {
  if (cost >= 4 && cost <= 31 && cost % 1 === 0) return cost;

  warn(`${name} must be from 4 to 31, got ${cost}: using ${bcryptCostDefault}`);
  return bcryptCostDefault;
}
