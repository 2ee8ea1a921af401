using System.Collections.Concurrent;
using System.Diagnostics;
using System.Runtime.Versioning;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Lab.Links;

/// <summary>
/// Delays every frame between a machine and the switch. The machine's veth is taken off the bridge, a TAP interface replaces it, and frames
/// are queued between the two. This substitutes for a netem qdisc, which some kernels lack.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class FrameDelay : IDisposable
{
    private const int FrameBytesMax = 10 + 65_600;
    private readonly List<Thread> _threads = [];
    private readonly SafeFileHandle _tap;
    private readonly SafeFileHandle _cable;
    private volatile bool _stopping;

    public FrameDelay(string tapName, string cable, TimeSpan delay, Prng prng, NetworkSpace space)
    {
        (_tap, _cable) = space.Run(() => (LinkNative.OpenTap(tapName), LinkNative.OpenPackets(LinkNative.InterfaceIndex(cable))));
        Carry(_tap, _cable, delay, prng.Split());
        Carry(_cable, _tap, delay, prng.Split());
    }

    public void Dispose()
    {
        _stopping = true;
        _threads.ForEach(static t => t.Join());
        _cable.Dispose();
        _tap.Dispose();
    }

    // Jitter never reorders frames, because TCP would treat reordering as loss.
    private void Carry(SafeFileHandle from, SafeFileHandle to, TimeSpan delay, Prng prng)
    {
        BlockingCollection<(long Due, byte[] Frame)> waiting = new(4096);
        Begin(() =>
        {
            byte[] buffer = new byte[FrameBytesMax];
            long last = 0;
            while (!_stopping)
            {
                int length = LinkNative.CanRead(from) ? LinkNative.ReadFrame(from, buffer) : 0;
                if (length > 0)
                {
                    last = Math.Max(last, Stopwatch.GetTimestamp()
                        + (long)(delay.TotalSeconds * (0.75 + (prng.NextDouble() / 2)) * Stopwatch.Frequency));
                    waiting.TryAdd((last, buffer[..length]));
                }
            }

            waiting.CompleteAdding();
        });
        Begin(() =>
        {
            foreach ((long due, byte[] frame) in waiting.GetConsumingEnumerable())
            {
                TimeSpan rest = Stopwatch.GetElapsedTime(Stopwatch.GetTimestamp(), due);
                if (rest > TimeSpan.Zero && !_stopping)
                {
                    Thread.Sleep(rest);
                }

                LinkNative.WriteFrame(to, frame);
            }

            waiting.Dispose();
        });
    }

    private void Begin(Action work)
    {
        Thread thread = new(() => work()) { IsBackground = true };
        thread.Start();
        _threads.Add(thread);
    }
}
