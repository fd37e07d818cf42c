// The URL's fragment, #/VIEW?PARAMETERS, holds the view and what it shows.

export function currentRoute() {
  const [, view, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/);
  return {view, parameters: new URLSearchParams(query)};
}

export const parameter = (name) => currentRoute().parameters.get(name) ?? '';
// Zero unless the parameter is a whole number.
export const numberParameter = (name) => /^\d{1,15}$/.test(parameter(name)) ? Number(parameter(name)) : 0;

// Empty parameters are left out.
export function linkTo(view, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => (value ?? '') !== '')).toString();
  return `#/${view}${query && '?'}${query}`;
}

// The current URL with some parameters changed.
export function linkWith(changes) {
  const {view, parameters} = currentRoute();
  return linkTo(view, {...Object.fromEntries(parameters), ...changes});
}

// Changes parameters of the current view without adding a step for the back button.
export function setParameters(changes) {
  history.replaceState(null, '', linkWith(changes));
  window.dispatchEvent(new Event('hashchange'));
}
