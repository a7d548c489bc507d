// The last backups. The operation `attention` decides whether they are a problem.

import { section } from "./list.js";
import { code, counted, facts, octets, paragraph, time } from "./page.js";
import { get } from "./server.js";

export const backup = () => section("Backup", async () => {
  const { lastSuccess: last, lastFailure: failed } = await get("/backup");
  return [
    facts([
      failed && ["Last failure", [time(failed.time), `: ${failed.error}`]],
      last && ["Last success", time(last.time)],
      last && ["Stored in", last.directory],
      last && ["Generation", last.generation],
      last && ["Size", `${octets(last.size)} in ${counted(last.files, "file")}`],
    ]),
    !last && paragraph("No successful backup is recorded. To make one, run: ", code("posthouse backup /var/backups/posthouse --keep 14")),
  ];
});
