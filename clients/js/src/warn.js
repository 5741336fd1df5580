/**
 * Reports what neither a result nor an error would tell the program.
 *
 * @param {string} message
 */
export function warn(message) {
  process.emitWarning(message, "HoldfastWarning");
}
