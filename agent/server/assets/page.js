"use strict";
// The page is complete without this. It replaces the sections that change, filters the hosts, and shows when the agent is gone.
(() => {
  const patience = 5000; // the agent sends its time every second
  const retryAfter = 2000;
  const one = (selector) => document.querySelector(selector);
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const filter = one("#filter");
  const chosen = new Map(); // whether a row is open, by its key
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

  // A host stays if each word is in its name or its problem.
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
        host.hidden = variants.length > 0 ? !named.includes(name.textContent) : !matches(kind, name, ...all(".text, .detail", issue));
      }
      issue.hidden = hosts.every((host) => host.hidden);
    }
    const rows = all(".hosts tbody tr");
    for (const row of rows) row.hidden = !matches(...all("td:not(.n)", row));
    one("#unmatched").hidden = rows.some((row) => !row.hidden) || all(".issue").some((issue) => !issue.hidden);
  }

  // Rows that the viewer has opened or closed stay so.
  function replace(section, html) {
    section.innerHTML = html;
    for (const row of all("details", section)) row.open = chosen.get(row.dataset.key) ?? row.open;
  }

  // A connection through a tunnel, or to an agent that hangs, ends without an error.
  function expectSign() {
    clearTimeout(timer);
    timer = setTimeout(lose, patience);
  }

  function lose() {
    events.close();
    clearTimeout(timer);
    timer = setTimeout(connect, retryAfter);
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
      for (const [id, html] of Object.entries(JSON.parse(e.data))) {
        const section = document.getElementById(id);
        if (section) replace(section, html);
      }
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
    expectSign();
  }

  one("#alarms").onclick = (e) => {
    const row = e.target.closest("summary")?.parentElement;
    if (row) chosen.set(row.dataset.key, !row.open);
  };
  filter.hidden = false;
  filter.oninput = () => {
    one("#all").open = true;
    applyFilter();
  };
  showAges();
  connect();
})();
