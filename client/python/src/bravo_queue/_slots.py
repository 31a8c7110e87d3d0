"""How many more jobs a worker may take."""

import asyncio


class Slots:
    """A semaphore whose slots are taken all at once, since a lease call asks for as many jobs as there is room for."""

    def __init__(self, count: int) -> None:
        self.free = count
        self._turns = asyncio.Lock()
        self._freed = asyncio.Event()

    async def take_all(self) -> int:
        """Waits for a free slot, after those who came earlier, and takes all that are free."""
        async with self._turns:
            while not self.free:
                self._freed.clear()
                await self._freed.wait()
            taken, self.free = self.free, 0
            return taken

    def take_one(self) -> bool:
        """Takes a slot if one is free and nobody waits for it."""
        if not self.free or self._turns.locked():
            return False
        self.free -= 1
        return True

    def release(self, count: int = 1) -> None:
        """Gives slots back."""
        self.free += count
        self._freed.set()
