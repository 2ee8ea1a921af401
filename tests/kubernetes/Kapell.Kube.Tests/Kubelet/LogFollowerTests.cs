using System.Globalization;
using System.Text;
using Kapell.Kubelet.Server;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class LogFollowerTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-logs-");

    public void Dispose() => _folder.Delete(recursive: true);

    /// <summary>
    /// The container writes between the reader's last read and the rotation, and twice as much while the reader is paused.
    /// </summary>
    [Fact]
    public async Task Nothing_is_lost_at_a_rotation()
    {
        string path = Path.Combine(_folder.FullName, "0.log");
        int written = 0, rotations = 0;
        void Write(int lines)
        {
            using StreamWriter log = File.AppendText(path);
            for (int i = 0; i < lines; i++)
            {
                log.Write(string.Create(CultureInfo.InvariantCulture, $"2026-01-02T03:04:05Z stdout F {written++}\n"));
            }
        }

        void Rotate()
        {
            File.Move(path, string.Create(CultureInfo.InvariantCulture, $"{path}.20260102-{++rotations:000000}"));
            File.WriteAllText(path, "");
        }

        Write(10);
        int polls = 0;
        FakeTimeProvider time = new();
        Task<bool> IsRunning(CancellationToken cancel)
        {
            Write(100);
            Rotate();
            Write(20);
            if (polls == 2)
            {
                Rotate();
                Write(5);
            }

            return Task.FromResult(++polls < 5);
        }

        using MemoryStream output = new();
        Task copied = new LogFollower(_folder.FullName, time).CopyAsync(path, new LogRequest { Follow = true }, output, IsRunning,
            TestContext.Current.CancellationToken);
        while (!copied.IsCompleted)
        {
            time.Advance(TimeSpan.FromMilliseconds(100));
            await Task.Yield();
        }

        await copied;
        Assert.Equal(Enumerable.Range(0, written).Select(static i => i.ToString(CultureInfo.InvariantCulture)),
            Encoding.ASCII.GetString(output.ToArray()).Split('\n', StringSplitOptions.RemoveEmptyEntries));
    }
}
