// The editor's state: a key, what was read of it, the draft, and the running request.
//
// A state never changes its key, and runs one request at a time. A response therefore changes only
// the state that sent the request, whichever key is on the screen by then.
import {sentence} from './format.js';
import {deleteKey, readKey, touchKey, writeKey} from './key_requests.js';
import {withLineEndsOf} from './value_view.js';

const READING = 'Reading.';

function conflictText(expected, found) {
  if (found === null) return 'The key has expired or was deleted since you read it.';
  return expected === null ? 'Another client has created the key since you read it.' : 'The key has changed since you read it.';
}

export class KeyState {
  // `onChange` is called after every change of the state.
  constructor(key, onChange) {
    this.key = key;
    this.onChange = onChange;
    this.offset = 0;  // of the page to read, if the key is a collection
    this.stored = null;  // the result of readKey(), or null if the key could not be read yet
    this.draft = null;  // {text, base}, where `base` was `stored` when the user began to type
    this.ttl = '';  // as typed
    this.request = null;  // what is running, as a sentence
    this.outcome = null;  // {text, failed} of the last request
  }

  get exists() {
    return Boolean(this.stored?.version);
  }

  get unsaved() {
    return this.draft !== null || this.ttl !== '';
  }

  // Whether forgetting this state would lose the user's input, or the outcome of a change.
  get unfinished() {
    return this.unsaved || (this.request !== null && this.request !== READING);
  }

  // Whether the key has changed since the user began the draft.
  get overtaken() {
    return this.draft !== null && this.stored !== null && this.draft.base.version !== this.stored.version;
  }

  update(changes) {
    Object.assign(this, changes);
    if (this.exists && this.draft?.text === this.stored.text) this.draft = null;
    this.onChange();
  }

  edit(typed) {
    const base = this.draft?.base ?? this.stored;
    this.update({draft: {text: withLineEndsOf(base.text ?? '', typed), base}, outcome: null});
  }

  // Runs `action`, which returns the outcome, unless another request is running.
  async run(request, action) {
    if (this.request !== null) return;
    this.update({request, outcome: null});
    const outcome = await action().catch((error) => ({text: sentence(error.message), failed: true}));
    this.update({request: null, outcome});
  }

  async load() {
    const {offset} = this;
    try {
      this.stored = await readKey(this.key, offset);
    } catch (error) {
      this.stored = null;
      throw error;
    }
    // The user has turned the page in the meantime.
    if (offset !== this.offset) await this.load();
  }

  read() {
    return this.run(READING, () => this.load().then(() => null));
  }

  // Sends a change that needs `version`, and reads the key again: only the server knows the time to
  // live that results, or what another client has stored.
  change(request, done, version, send) {
    return this.run(request, async () => {
      try {
        await send();
      } catch (error) {
        if (error.status !== 412) throw error;
        await this.load();
        throw new Error(`${conflictText(version, this.stored.version)} Your change was not made.`);
      }
      return this.load().then(() => ({text: done}),
        (error) => ({text: `${done} The key could not be read again: ${error.message}.`, failed: true}));
    });
  }

  write(version) {
    return this.change('Writing.', 'Written.', version, async () => {
      await writeKey(this.key, version, this.draft.text, this.ttl.trim());
      Object.assign(this, {draft: null, ttl: ''});
    });
  }

  touch(version, ttl) {
    return this.change('Changing the time to live.', `The time to live was ${ttl === 'off' ? 'removed' : 'set'}.`, version, async () => {
      await touchKey(this.key, version, ttl);
      this.ttl = '';
    });
  }

  delete(version) {
    return this.change('Deleting.', 'Deleted.', version, () => deleteKey(this.key, version));
  }
}
