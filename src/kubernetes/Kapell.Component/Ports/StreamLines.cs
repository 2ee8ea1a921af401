using System.Text;

namespace Kapell.Component.Ports;

/// <summary>Reads the short lines that precede a relayed stream.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class StreamLines
{
    /// <summary>Reads one ASCII line, and no byte after it.</summary>
    /// <exception cref="IOException">The stream ends first, or the line is too long.</exception>
    public static async Task<string> ReadAsync(Stream stream, int bytesMax, CancellationToken cancellation)
    {
        byte[] line = new byte[bytesMax + 1];
        for (int i = 0; i < line.Length; i++)
        {
            await stream.ReadExactlyAsync(line.AsMemory(i, 1), cancellation);
            if (line[i] == '\n')
            {
                return Encoding.ASCII.GetString(line, 0, i);
            }
        }

        throw new IOException($"the peer sent a line of more than {bytesMax} bytes");
    }
}
