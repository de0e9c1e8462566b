// A payment API that counts its charges. The request header `X-Test` makes it misbehave.

import { createServer } from "node:http";
import { after } from "node:test";

export async function startUpstream() {
  const charges = [];
  /** @type {(path: string) => object[]} */
  let found = () => [];
  let searchStatus = 200;
  const server = createServer((request, response) => {
    request.resume().on("end", () => {
      if (request.method === "POST") charges.push(request.headers["idempotency-key"]);
      if (request.headers["x-test"] === "cut") return request.socket.destroy();
      const isSearch = request.method === "GET";
      const answer = isSearch ? { data: found(request.url) } : { id: `ch_${charges.length}` };
      const { "x-test": fault, "idempotency-receipt": receipt } = request.headers;
      const failed = ["200", "202", "303", "400", "402", "403", "404", "500", "502"].includes(fault) && Number(fault);
      if (receipt && fault !== "no-echo") response.setHeader("idempotency-receipt", receipt);
      response
        .writeHead(failed || (isSearch ? searchStatus : 201), { "content-type": "application/json" })
        .end(JSON.stringify(answer));
    });
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  after(() => {
    server.close();
    server.closeAllConnections();
  });
  return {
    address: `127.0.0.1:${server.address().port}`,
    /** From now on, `answer` returns the payments that a search at a path finds. */
    finds: (answer) => (found = answer),
    /** From now on, a search gets this status. */
    searchReturns: (status) => (searchStatus = status),
    /** How often the API has charged for this key, or for all. */
    count: (key) => charges.filter((charged) => key === undefined || charged === key).length,
  };
}
