"use strict";
// The page is complete without this. It updates the sections that change, filters the hosts, and shows when the agent is gone.
(() => {
  const patience = 5000; // the agent sends its time every second
  const retryAfter = 2000;
  const one = (selector) => document.querySelector(selector);
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const filter = one("#filter");
  let now = Number(document.body.dataset.now); // by the clock of the agent, in seconds
  let events, timer;

  function age(seconds) {
    if (seconds < 60) return "<1 min";
    if (seconds < 7200) return Math.floor(seconds / 60) + " min";
    if (seconds < 172800) return Math.floor(seconds / 3600) + " h";
    return Math.floor(seconds / 86400) + " days";
  }

  function showAges() {
    for (const time of all("time")) {
      const passed = age(now - Date.parse(time.dateTime) / 1000);
      const text = time.className === "heard" ? `last heard ${passed} ago` : `for ${passed}`;
      if (time.textContent !== text) time.textContent = text;
    }
  }

  function showTitle() {
    document.title = one("h1").firstChild.textContent.trim() + ": " + one(".state").textContent;
  }

  // A host stays if each word is in its name, its problem or the name of a mirror or registration that has the problem.
  function applyFilter() {
    const words = filter.value.toLowerCase().split(/\s+/).filter(Boolean);
    const matches = (...parts) => words.every((word) => parts.some((part) => part.textContent.toLowerCase().includes(word)));
    document.body.classList.toggle("filtered", words.length > 0);
    for (const issue of all(".issue")) {
      const kind = issue.querySelector(".kind");
      const variants = all("li", issue);
      const hosts = all(".host", issue);
      for (const variant of variants) variant.hidden = !matches(kind, variant);
      const named = variants.filter((variant) => !variant.hidden).map((variant) => variant.firstChild.textContent);
      for (const host of hosts) {
        const name = host.firstChild;
        host.hidden = variants.length > 0 ? !named.includes(name.textContent) : !matches(kind, name, ...all(".named", host), ...all(".text, .detail", issue));
      }
      issue.hidden = hosts.every((host) => host.hidden);
    }
    const rows = all(".hosts tbody tr");
    for (const row of rows) row.hidden = !matches(...all("td:not(.n)", row));
    const mirrors = all(".mirrors tbody tr");
    for (const row of mirrors) row.hidden = !matches({ textContent: one(".mirrors").dataset.host }, ...all("td:not(.n)", row));
    one("#unmatched").hidden = [...rows, ...mirrors, ...all(".issue")].some((row) => !row.hidden);
  }

  // Gives an element the content of another one. It keeps the nodes that both have, and with them the reader's place: scroll
  // positions, the focus, selected text, and which rows are open.
  function patch(element, fresh) {
    const keyOf = (node) => `${node.nodeName} ${node.dataset?.key}`;
    const unused = new Map();
    for (const node of element.childNodes) {
      if (!unused.has(keyOf(node))) unused.set(keyOf(node), []);
      unused.get(keyOf(node)).push(node);
    }
    const wanted = [...fresh.childNodes].map((node) => {
      const old = unused.get(keyOf(node))?.shift();
      if (!old) return node;
      if (old.nodeType === Node.ELEMENT_NODE) {
        copyAttributes(old, node);
        patch(old, node);
      } else if (old.data !== node.data) {
        old.data = node.data;
      }
      return old;
    });
    for (const node of [...unused.values()].flat()) node.remove();
    wanted.forEach((node, i) => {
      if (element.childNodes[i] !== node) element.insertBefore(node, element.childNodes[i] ?? null);
    });
  }

  // The reader owns "open", and the filter "hidden".
  function copyAttributes(element, fresh) {
    for (const name of new Set([...element.getAttributeNames(), ...fresh.getAttributeNames()])) {
      const value = fresh.getAttribute(name);
      if (name === "open" || name === "hidden" || element.getAttribute(name) === value) continue;
      if (value === null) element.removeAttribute(name);
      else element.setAttribute(name, value);
    }
  }

  // Returns a function that scrolls a list so that its first visible row is where it is now. Browsers do that only some of the time.
  // A list that is at its top stays there, to show new rows.
  function holdPlace(list) {
    const offset = (row) => row.getBoundingClientRect().top - list.getBoundingClientRect().top;
    const row = all("tbody tr", list).find((row) => offset(row) >= 0);
    if (list.scrollTop === 0 || !row) return () => {};
    const before = offset(row);
    return () => {
      if (row.isConnected) list.scrollTop += offset(row) - before;
    };
  }

  function update(sections) {
    const focused = document.activeElement;
    const places = all(".scroll").map(holdPlace);
    for (const [id, html] of Object.entries(sections)) {
      const fresh = document.createElement("template");
      fresh.innerHTML = html;
      const section = document.getElementById(id);
      if (section) patch(section, fresh.content);
    }
    for (const restore of places) restore();
    if (document.activeElement !== focused) focused?.focus({ preventScroll: true }); // its row has moved
  }

  // A connection through a tunnel, or to an agent that hangs, ends without an error.
  function expectSign() {
    clearTimeout(timer);
    timer = setTimeout(lose, patience);
  }

  function connectLater() {
    events.close();
    clearTimeout(timer);
    timer = setTimeout(connect, retryAfter);
  }

  function lose() {
    connectLater();
    const since = new Date(now * 1000).toISOString().slice(0, 19).replace("T", " ");
    document.body.classList.add("lost");
    one(".state").className = "state bad";
    one(".state").textContent = "no connection";
    one("#explanation").textContent = `This page has had no news from its agent since ${since} UTC. All below is as of then.`;
    one("#live").textContent = "no connection to the agent, trying again";
    showTitle();
  }

  // The first message of a connection has all sections.
  function connect() {
    events = new EventSource(location.origin + "/events");
    events.onerror = lose;
    events.onmessage = (e) => {
      update(JSON.parse(e.data));
      document.body.classList.remove("lost");
      one("#live").textContent = "live";
      showTitle();
      showAges();
      applyFilter();
    };
    events.addEventListener("now", (e) => {
      now = Number(e.data);
      showAges();
      expectSign();
    });
    // The agent has few streams. Other viewers get one update, and ask again.
    events.addEventListener("end", (e) => {
      now = Number(e.data);
      showAges();
      connectLater();
    });
    expectSign();
  }

  filter.hidden = false;
  filter.oninput = () => {
    one("#all").open = true;
    applyFilter();
  };
  showAges();
  connect();
})();
