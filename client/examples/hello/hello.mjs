// Puts and gets a key over HTTP. The argument is the URL of a server.
const url = process.argv[2] + "/v1/kv/greeting";
const put = await fetch(url, { method: "PUT", body: "hello from Node" });
if (!put.ok) throw new Error(await put.text());
console.log(await (await fetch(url)).text());
