// Finds the property names that build.js may shorten.
//
// A minifier renames a property by its name, wherever that occurs. So a private field qualifies only if nothing else has
// its name: no option, no field on the wire or in the storage, and no member that another bundle uses.

import { readFileSync, readdirSync } from "node:fs";
import ts from "typescript";

/** The names of the private fields in these sources, without those that are also used in any other way. */
export function privateFields(folder) {
  const fields = new Set();
  const taken = new Set();
  const visit = (node) => {
    if (isPrivateField(node)) fields.add(node.name.text);
    else taken.add(otherProperty(node)?.text);
    ts.forEachChild(node, visit);
  };
  for (const file of readdirSync(folder, { recursive: true }).filter((name) => name.endsWith(".ts"))) {
    visit(ts.createSourceFile(file, readFileSync(`${folder}/${file}`, "utf8"), ts.ScriptTarget.Latest));
  }
  return [...fields].filter((name) => !taken.has(name));
}

/** Methods do not count, because stack traces show their names. */
function isPrivateField(node) {
  const isField = ts.isPropertyDeclaration(node) || ts.isParameter(node);
  return isField && node.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.PrivateKeyword);
}

/** The property that a node declares, or may use on another object than `this`. */
function otherProperty(node) {
  if (ts.isStringLiteral(node)) return node;
  if (ts.isBindingElement(node)) return node.propertyName ?? node.name;
  if (ts.isPropertyAccessExpression(node)) return node.expression.kind === ts.SyntaxKind.ThisKeyword ? undefined : node.name;
  const isMember = ts.isClassElement(node) || ts.isTypeElement(node) || ts.isObjectLiteralElement(node);
  if (isMember || (ts.isParameter(node) && node.modifiers)) return node.name;
}
