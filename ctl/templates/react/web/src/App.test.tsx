// Plays through the components against the real server, so `milletctl dev` must run.

import { cleanup, configure, fireEvent, render, screen, waitFor } from "@testing-library/react";
import { StrictMode } from "react";
import { afterEach, expect, test } from "vitest";
import { App } from "./App";

configure({ asyncUtilTimeout: 30_000 });
afterEach(() => {
  cleanup();
  sessionStorage.clear();
});

/** The server keeps its state between runs, so each test has a player and a race of its own. */
const freshName = () => `test-${crypto.randomUUID().slice(0, 8)}`;
const open = (race: string) => render(<App race={race} />, { wrapper: StrictMode });
const figure = (name: string) => screen.getByTitle(name).textContent;

async function logIn(name: string) {
  fireEvent.change(await screen.findByLabelText("Your name"), { target: { value: name } });
  fireEvent.click(screen.getByText("Play"));
}

test("a player who reaches the goal wins the round", async () => {
  const name = freshName();
  open(name);
  await logIn(name);
  await waitFor(() => expect(figure("Last winner")).toBe("nobody"));

  const goal = Number(figure("Goal"));
  for (let taps = 0; taps < goal; taps++) fireEvent.click(screen.getByRole("button", { name: "Tap" }));

  await waitFor(() => expect([figure("Last winner"), figure("Your wins")]).toEqual([name, "1"]));
});

test("a reload keeps the login and the score", async () => {
  const name = freshName();
  const page = open(name);
  await logIn(name);
  fireEvent.click(await screen.findByRole("button", { name: "Tap" }));
  await screen.findByText(`${name}: 1`);

  page.unmount();
  open(name);

  await screen.findByText(`${name}: 1`);
  expect(screen.getByRole("status").textContent).toBe(`${name} is online`);
});

test("the server's refusal is shown", async () => {
  open(freshName());
  await logIn(" ");
  await waitFor(() => expect(screen.getByRole("alert").textContent).toContain("a name has 1 to 24 characters"));
});
