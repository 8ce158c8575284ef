// A stream of messages from the server. A browser opens at most six HTTP connections to a host, over all tabs;
// WebSockets do not count.

const retryAfter = 1000, retryAtMost = 15000; // ms; the pause doubles until there is a connection
const silence = 45000; // ms; the server sends a message every few seconds, but a large one can take this long

/**
 * Calls on[event] with the data of each message until the returned function is called. After a lost connection,
 * it reconnects. on.open and on.lost are called at each change.
 */
export function receive(path, on) {
  let pause = retryAfter, socket, timer;
  const connect = () => {
    const url = new URL(path, location.href);
    url.protocol = url.protocol.replace("http", "ws");
    const current = (socket = new WebSocket(url));
    const lost = () => {
      if (socket !== current) return;
      socket = null;
      current.close();
      clearTimeout(timer);
      timer = setTimeout(connect, pause);
      pause = Math.min(2 * pause, retryAtMost);
      on.lost?.();
    };
    const expect = () => {
      clearTimeout(timer);
      timer = setTimeout(lost, silence);
    };
    expect();
    current.onopen = () => {
      pause = retryAfter;
      on.open?.();
    };
    current.onclose = lost;
    current.onmessage = (e) => {
      if (socket !== current) return;
      expect();
      const message = JSON.parse(e.data);
      on[message.event]?.(message.data);
    };
  };
  connect();
  return () => {
    const current = socket;
    socket = undefined;
    clearTimeout(timer);
    current?.close();
  };
}
