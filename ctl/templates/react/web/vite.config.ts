import react from "@vitejs/plugin-react";
import { defineConfig } from "vitest/config";

export default defineConfig({
  plugins: [react()],
  // The gateway lets in only the origins that it knows, and `milletctl dev` names this port.
  server: { port: 5173, strictPort: true },
  test: { environment: "happy-dom", testTimeout: 120_000 },
});
