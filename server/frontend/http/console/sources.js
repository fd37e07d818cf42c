// The routes that the console polls, each with its latest response.
import {getJson} from './api.js';

// The cluster's status takes two seconds when some servers hang.
const TIMEOUT_MS = 8000;
// Data that is this late is not shown as current, whatever delayed it.
const GRACE_MS = 10_000;

// Fires "change" after each response or failure.
export const updates = new EventTarget();

export class Source {
  constructor(path, intervalMs = 5000) {
    this.path = path;
    this.intervalMs = intervalMs;
    this.data = null;
    this.error = null;  // of the latest request
    this.updatedAt = null;
    this.requestedAt = -Infinity;
    this.busy = false;
    this.again = false;
  }

  get stale() {
    return this.error !== null || (this.data !== null && Date.now() - this.updatedAt > this.intervalMs + GRACE_MS);
  }

  // A rejected request is not repeated, because each rejection is a line in the audit log.
  poll() {
    const due = Math.abs(Date.now() - this.requestedAt) >= this.intervalMs;
    if (due && !this.busy && !this.error?.denied) this.load();
  }

  async load() {
    // The request in flight may have been answered before the change that the caller wants to see.
    this.again = this.busy;
    if (this.busy) return;
    this.busy = true;
    this.requestedAt = Date.now();
    try {
      this.data = await getJson(this.path, {timeout: TIMEOUT_MS});
      this.updatedAt = Date.now();
      this.error = null;
    } catch (error) {
      this.error = error;
    }
    this.busy = false;
    if (this.again) this.load();
    updates.dispatchEvent(new Event('change'));
  }
}

export const status = new Source('v1/status');
export const whoami = new Source('v1/whoami', 60_000);
