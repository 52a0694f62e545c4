// Each serializer test expects an empty registry, as the client's mock would give it.
beforeEach(async () => {
  if (expect.getState().testPath.includes('e2e')) return;
  const response = await fetch(process.env.EMPTY_REGISTRY_URL, { method: 'POST' });
  if (!response.ok) throw new Error(await response.text());
});
