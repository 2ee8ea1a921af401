using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Transport.Sockets;

/// <summary>
/// The process's threads for sockets whose handlers may take long. One thread polls, drains the <see cref="RunQueue"/>, and polls again,
/// so what arrives meanwhile is served as one batch. If draining lasts longer than <see cref="CheckEvery"/>, a spare thread takes over the
/// polling. So unlike in a <see cref="SocketLoop"/>, no handler can stall the other sockets.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class SharedPoller : ISocketPoller, IThreadPoolWorkItem
{
    private const int EventsMax = 64;
    private static readonly int DrainersWanted = Math.Min(Environment.ProcessorCount, 32);

    /// <summary>
    /// How often queued work is checked for progress while a thread drains. Work behind a slow handler waits two periods.
    /// </summary>
    private static readonly TimeSpan CheckEvery = TimeSpan.FromMilliseconds(2);
    private static readonly Lazy<SharedPoller> Shared = new(static () => new SharedPoller());
    private static readonly SafeFileHandle Timer = Native.CreateTimer();
    private static readonly PollSet Sockets = new(Timer);
    private static readonly PollSet Standby = new(Timer); // where the spare threads wait
    private static readonly Lock Polling = new(); // held by the one thread that waits in Sockets

    private readonly Lock _lock = new(); // guards the fields below, and the timer's setting
    private int _threads, _busyThreads;
    private int _drainers; // busy threads and helpers from the thread pool
    private int _progressAtCheck;

    private SharedPoller() => StartThread();

    public static SharedPoller Instance => Shared.Value;

    public void Ask(Action work) => work();

    public int Add(ILoopSocket connection, SafeHandle socket) => Sockets.Add(connection, socket);

    public void Remove(int key, SafeHandle socket) => Sockets.Remove(key, socket);

    void IThreadPoolWorkItem.Execute() => Drain(isOwnThread: false);

    private void StartThread() => new Thread(Run) { IsBackground = true, Name = $"kapell-poll{_threads++}" }.UnsafeStart();

    private void Run()
    {
        Span<byte> events = stackalloc byte[EventsMax * Native.EventBytes];
        while (true)
        {
            // A thread that stops polling in order to drain sets the timer, whose tick wakes a spare thread here.
            while (!Polling.TryEnter())
            {
                Standby.Wait(events);
            }

            bool isCheckDue = false;
            for (int i = 0, count = Sockets.Wait(events); i < count; i++)
            {
                (uint what, int key) = Native.Read(events, i);
                if (key == PollSet.SignalKey)
                {
                    Native.Reset(Timer);
                    isCheckDue = true;
                }
                else if (Sockets.Find(key) is { } socket)
                {
                    RunQueue.Add(new SocketEvent(socket, what));
                }
            }

            Polling.Exit();
            if (TryBeginDrain(isCheckDue))
            {
                Drain(isOwnThread: true);
            }
        }
    }

    /// <returns>True if this thread is to drain. Otherwise the work is left to the present drainers, or to a new helper.</returns>
    private bool TryBeginDrain(bool isCheckDue)
    {
        lock (_lock)
        {
            bool isStalled = isCheckDue && _progressAtCheck == RunQueue.Progress;
            _progressAtCheck = isCheckDue ? RunQueue.Progress : _progressAtCheck;
            if (RunQueue.IsEmpty || (_drainers >= DrainersWanted && !isStalled))
            {
                return false;
            }

            // A timerfd fires again only after it was read or set, and this thread may have left a tick unread.
            Native.SetTimer(Timer, CheckEvery);
            _drainers++;
            if (_busyThreads == DrainersWanted)
            {
                ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
                return false;
            }

            if (++_busyThreads == _threads)
            {
                StartThread();
            }

            return true;
        }
    }

    private void Drain(bool isOwnThread)
    {
        while (true)
        {
            RunQueue.Drain();
            lock (_lock)
            {
                // A thread that found enough drainers has left its work to them.
                if (!RunQueue.IsEmpty)
                {
                    continue;
                }

                _busyThreads -= isOwnThread ? 1 : 0;
                if (--_drainers == 0)
                {
                    Native.SetTimer(Timer, TimeSpan.Zero);
                }

                return;
            }
        }
    }

    private sealed class SocketEvent(ILoopSocket socket, uint events) : IThreadPoolWorkItem
    {
        public void Execute() => socket.Happened(events);
    }
}
