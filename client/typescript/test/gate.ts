/** A promise that the test resolves. */
export function gate(): { opened: Promise<void>; open: () => void } {
    const { promise: opened, resolve: open }: PromiseWithResolvers<void> = Promise.withResolvers();
    return { opened, open };
}
