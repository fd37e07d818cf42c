// The URL's fragment, #/VIEW?PARAMETERS, holds the view and its filters.

export function currentRoute() {
  const [, view, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/);
  return {view, parameters: new URLSearchParams(query)};
}

export const parameter = (name) => currentRoute().parameters.get(name) ?? '';

// Empty parameters are left out.
export function linkTo(view, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => (value ?? '') !== '')).toString();
  return `#/${view}${query && '?'}${query}`;
}

// Changes parameters of the current view without adding a step for the back button.
export function setParameters(changes) {
  const {view, parameters} = currentRoute();
  history.replaceState(null, '', linkTo(view, {...Object.fromEntries(parameters), ...changes}));
  window.dispatchEvent(new Event('hashchange'));
}
