// Server-sent events over fetch(), because EventSource cannot send a token.
import {HttpError, expectOk, request} from './api.js';

const RETRY_MS = 2000;
// The server sends a comment more often, so a longer silence means that the connection is dead.
const SILENCE_MS = 45_000;

// Calls `onBlock` with the fields of each event, such as {event, id, data}.
async function readBlocks(response, onBlock) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const blocks = (rest + chunk.value).split('\n\n');
    rest = blocks.pop();
    for (const block of blocks) {
      onBlock(Object.fromEntries(block.split('\n').map((line) => line.match(/^([^:]*):? ?(.*)$/s).slice(1))));
    }
  }
}

// Follows `path`, and resumes after a lost connection, until the returned function is called or the
// server rejects the request. `on` has open(), lost(), rejected(error) and event(name, data).
export function follow(path, on) {
  let stopped = false;
  let connection = null;
  let timer = null;
  let lastId = null;
  const after = (ms, action) => {
    clearTimeout(timer);
    timer = setTimeout(action, ms);
  };
  const expectData = () => after(SILENCE_MS, () => connection.abort());

  async function connect() {
    connection = new AbortController();
    expectData();
    try {
      const headers = {Accept: 'text/event-stream', ...lastId && {'Last-Event-ID': lastId}};
      const response = await expectOk(await request(path, {headers, signal: connection.signal}));
      if (stopped) return;
      on.open();
      await readBlocks(response, ({event = 'message', id = lastId, data}) => {
        if (stopped) return;
        expectData();
        lastId = id;
        if (data) on.event(event, JSON.parse(data));
      });
    } catch (error) {
      if (!stopped && error instanceof HttpError && (error.status < 502 || lastId === null)) return on.rejected(error);
    }
    if (stopped) return;
    on.lost();
    after(RETRY_MS, connect);
  }

  connect();
  return () => {
    stopped = true;
    clearTimeout(timer);
    connection.abort();
  };
}
