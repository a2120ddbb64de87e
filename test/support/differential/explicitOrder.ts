// An intended difference: if a range has a limit and a sort target but no order, etcd sorts only
// the first keys, and Quorlet sorts all of them. Quorlet's response must therefore be the one that
// etcd gives with the order ASCEND.

export const sortsBeforeLimit = "without an order, etcd applies the limit before it sorts";

/**
 * Sets the order of every such range in a request, whose fields may have their JSON names.
 * @returns whether the request was changed.
 */
export function setExplicitOrders(request: unknown): boolean {
  if (typeof request !== "object" || request === null || ArrayBuffer.isView(request)) return false;
  const fields = request as Record<string, unknown>;
  const orderName = "sortOrder" in fields ? "sortOrder" : "sort_order";
  const target = fields.sort_target ?? fields.sortTarget;

  const isSorted = !isDefault(target, "KEY");
  if (isSorted && Number(fields.limit) > 0 && isDefault(fields[orderName], "NONE")) {
    fields[orderName] = 1;
    return true;
  }
  return Object.values(fields).map(setExplicitOrders).includes(true);
}

const isDefault = (value: unknown, name: string): boolean => !value || value === name;
