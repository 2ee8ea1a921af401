namespace Kapell.SystemTests.Sites;

/// <summary>The content of every body: random bytes that repeat after a prime number, so a lost, doubled or moved piece shows.</summary>
internal static class Pattern
{
    private const int Period = 65_521;
    private static readonly byte[] Twice = Generate();

    /// <summary>Returns the bytes from an offset on: as many as are asked for, or one period.</summary>
    public static ReadOnlyMemory<byte> At(long offset, long count) => Twice.AsMemory((int)(offset % Period), (int)Math.Min(count, Period));

    public static async Task WriteAsync(Stream to, long offset, long count, CancellationToken cancellation)
    {
        for (long end = offset + count; offset < end; offset += Period)
        {
            await to.WriteAsync(At(offset, end - offset), cancellation);
        }
    }

    /// <summary>Reads exactly these bytes.</summary>
    /// <exception cref="IOException">The stream has other bytes, or fewer.</exception>
    public static async Task ExpectAsync(Stream from, long offset, long count, CancellationToken cancellation)
    {
        byte[] buffer = new byte[Math.Min(count, 16 << 10)];
        for (long end = offset + count; offset < end;)
        {
            int read = await from.ReadAsync(buffer.AsMemory(0, (int)Math.Min(buffer.Length, end - offset)), cancellation);
            if (read == 0 || !At(offset, read).Span.SequenceEqual(buffer.AsSpan(0, read)))
            {
                throw new IOException(read == 0 ? "the body is cut" : "the body has wrong bytes");
            }

            offset += read;
        }
    }

    private static byte[] Generate()
    {
        byte[] once = new byte[Period];
        new Random(1).NextBytes(once);
        return [.. once, .. once];
    }
}
