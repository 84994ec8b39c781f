// The browser's side of WebGLTransport.cs. Unity links it into WebGL builds. It keeps to ECMAScript 5.
//
// C# polls it, and it never calls C#: the way to do that differs between Unity's versions, and such a call crashes a
// game that has quit. No function throws, because C# could not catch it. Pointers above 2 GiB arrive as negative numbers.

mergeInto(LibraryManager.library, {
  $milletSockets: {
    byId: {},
    lastId: 0,
    // A browser cannot pause a socket. Beyond this backlog the connection ends, and the client resumes.
    maxUnreadBytes: 16 * 1024 * 1024,
    // A larger buffer is released when it has been read.
    keptBufferBytes: 64 * 1024,
    // By address: the present delay that Firefox adds after a failure, and when it is over.
    delays: {},
    // Upper bounds of Firefox's first and longest delay. It forgets a failure a minute after the delay.
    firstDelayMs: 600,
    longestDelayMs: 60000,
    memoryMs: 60000,

    copy: function (pointer, length) {
      return HEAPU8.slice(pointer >>> 0, (pointer >>> 0) + length);
    },

    // Firefox's delay grows by half with each failure, and soon outlasts the grace period. It is kept by host, port and
    // path, and a gateway takes any path. So a try within the delay gets a path of its own. The address itself is still
    // tried whenever its delay is over, for proxies that pass only that path.
    open: function (url) {
      var delays = milletSockets.delays;
      var now = Date.now();
      if (!/Firefox\//.test(navigator.userAgent)) return new WebSocket(url);
      for (var known in delays) if (now > delays[known].until + milletSockets.memoryMs) delete delays[known];
      if (delays[url] && now < delays[url].until) return new WebSocket(url.replace(/\/?(\?|$)/, "/retry-" + now + "$1"));
      var socket = new WebSocket(url);
      var failed = function () {
        var ms = delays[url] ? Math.min(1.5 * delays[url].ms, milletSockets.longestDelayMs) : milletSockets.firstDelayMs;
        delays[url] = { ms: ms, until: Date.now() + ms };
      };
      socket.addEventListener("error", failed);
      socket.addEventListener("open", function () {
        socket.removeEventListener("error", failed);
        delete delays[url];
      });
      return socket;
    },

    connect: function (link, url) {
      var socket = (link.socket = milletSockets.open(url));
      socket.binaryType = "arraybuffer";
      socket.onopen = function () {
        for (var at = 0; at < link.unsent.length; at++) socket.send(link.unsent[at]);
        link.unsent = null;
      };
      socket.onmessage = function (event) {
        if (typeof event.data === "string") milletSockets.close(link, "the other side sends text, so it is no gateway");
        else milletSockets.append(link, new Uint8Array(event.data));
      };
      socket.onclose = function (event) {
        // Browsers tell the cause only in their console.
        var unopened = "the browser could not connect; check the address, the certificate and node.client_origins";
        milletSockets.close(link, link.unsent ? unopened : "it was closed with code " + event.code);
      };
    },

    append: function (link, bytes) {
      var unread = link.end - link.start;
      if (unread + bytes.length > milletSockets.maxUnreadBytes) {
        milletSockets.close(link, "16 MiB have waited for a poll");
        return;
      }
      if (link.end + bytes.length > link.buffer.length) {
        var larger = new Uint8Array(2 * unread + bytes.length);
        larger.set(link.buffer.subarray(link.start, link.end));
        link.buffer = larger;
        link.start = 0;
        link.end = unread;
      }
      link.buffer.set(bytes, link.end);
      link.end += bytes.length;
    },

    close: function (link, reason) {
      link.reason = reason;
      if (!link.socket) return;
      link.socket.onopen = link.socket.onmessage = link.socket.onclose = null;
      link.socket.close();
      link.socket = null;
    }
  },

  MilletSocketOpen__deps: ["$milletSockets"],
  MilletSocketOpen: function (url, length) {
    // `unsent` holds only the handshake: the client sends nothing else before the answer.
    var link = { socket: null, unsent: [], buffer: new Uint8Array(0), start: 0, end: 0, reason: "" };
    try {
      milletSockets.connect(link, new TextDecoder().decode(milletSockets.copy(url, length)));
    } catch (error) {
      milletSockets.close(link, String(error));
    }
    milletSockets.byId[++milletSockets.lastId] = link;
    return milletSockets.lastId;
  },

  MilletSocketSend__deps: ["$milletSockets"],
  MilletSocketSend: function (id, message, length) {
    var link = milletSockets.byId[id];
    if (!link || !link.socket) return;
    var bytes = milletSockets.copy(message, length);
    if (link.unsent) link.unsent.push(bytes);
    else link.socket.send(bytes);
  },

  MilletSocketReceive__deps: ["$milletSockets"],
  MilletSocketReceive: function (id, buffer, capacity) {
    var link = milletSockets.byId[id];
    if (link && link.start < link.end) {
      var count = Math.min(capacity, link.end - link.start);
      HEAPU8.set(link.buffer.subarray(link.start, link.start + count), buffer >>> 0);
      link.start += count;
      if (link.start === link.end) {
        link.start = link.end = 0;
        if (link.buffer.length > milletSockets.keptBufferBytes) link.buffer = new Uint8Array(0);
      }
      return count;
    }
    if (link && link.socket) return 0;
    var reason = new TextEncoder().encode(link ? link.reason : "it was disposed").subarray(0, capacity);
    HEAPU8.set(reason, buffer >>> 0);
    return -reason.length;
  },

  MilletSocketClose__deps: ["$milletSockets"],
  MilletSocketClose: function (id) {
    if (milletSockets.byId[id]) milletSockets.close(milletSockets.byId[id], "");
    delete milletSockets.byId[id];
  }
});
