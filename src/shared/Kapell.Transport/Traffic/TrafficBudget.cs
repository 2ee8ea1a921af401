using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Transport.Traffic;

/// <summary>
/// Shares a server's memory and descriptors between visitors. A client, a site and a tenant may each hold only a multiple of what is
/// still free (the dynamic thresholds of switches' buffers), so no flood takes all, and a newcomer always finds room. Thread-safe.
/// </summary>
/// <remarks>
/// The buffers of transfers are shared out in the same way, from a further quarter of <paramref name="bytesMax"/>. So large buffers never
/// cost a request its admission, and admitted requests never take the buffers of others.
/// </remarks>
/// <param name="socketsMax">The descriptors for visitors. Each lease counts as at least one.</param>
internal sealed class TrafficBudget(long bytesMax, long socketsMax)
{
    /// <summary>The multiples of the free bytes. Each exceeds the one within it by more than <see cref="Urgency.Established"/>.</summary>
    private const double OfClientAtSite = 1, OfSite = 2, OfTenant = 4, OfClient = 3, OfIdle = 3;

    /// <summary>An eviction looks at so many of the oldest idle connections for one that has delivered its last answer.</summary>
    private const int VictimsMax = 64;

    /// <summary>A client with so many more idle connections than another gives way to it. A browser keeps about six.</summary>
    private const int SpareIdleMax = 32;

    /// <summary>The longest time between two tries of a charge that waits.</summary>
    public static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(250);

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(1);
    private readonly Lock _gate = new(); // guards the following fields, and all accounts and leases
    private readonly Dictionary<Key, Account> _accounts = [];
    private readonly LinkedList<Lease> _idle = new(); // oldest first
    private Account? _idlest; // the client with the most idle connections, as of the last one that became idle
    private long _used, _buffered, _idleBytes, _refusals, _evictions;

    public long BytesMax => bytesMax;

    public long UsedBytes => Volatile.Read(ref _used);

    public long BufferBytesMax => bytesMax / 4;

    public long BufferedBytes => Volatile.Read(ref _buffered);

    /// <summary>The connections and requests that were refused so far.</summary>
    public long Refusals => Volatile.Read(ref _refusals);

    /// <summary>The idle connections that were closed to make room.</summary>
    public long Evictions => Volatile.Read(ref _evictions);

    /// <summary>Creates a budget with half of this process's descriptors, which leaves the rest to pooled connections.</summary>
    public static TrafficBudget Of(long bytesMax)
    {
        const string Label = "Max open files";
        string? line = Platform.IsLinux
            ? File.ReadLines("/proc/self/limits").FirstOrDefault(static l => l.StartsWith(Label, StringComparison.Ordinal)) : null;
        bool isLimited = long.TryParse(line?[Label.Length..].TrimStart().Split(' ')[0], out long files);
        return new TrafficBudget(bytesMax, isLimited ? files / 2 : long.MaxValue);
    }

    /// <summary>Identifies a client: by its IPv4 address, or by its IPv6 network of 64 bits, in which it can choose any address.</summary>
    public static ulong ClientOf(IPAddress? address)
    {
        Span<byte> bytes = stackalloc byte[16];
        if (address is null || !address.TryWriteBytes(bytes, out int length))
        {
            return 0;
        }

        return length == 4 || address.IsIPv4MappedToIPv6
            ? BinaryPrimitives.ReadUInt32BigEndian(bytes[(length - 4)..]) : BinaryPrimitives.ReadUInt64BigEndian(bytes);
    }

    /// <summary>Admits a connection, which is idle until <see cref="Lease.Enter"/>. Returns null if there is no room.</summary>
    /// <param name="evict">Closes the connection. It is called while the connection is idle, to make room for a newer one.</param>
    /// <param name="socket">Lets an eviction spare the connection while the kernel still sends its last answer.</param>
    public Lease? TryConnect(IPAddress? address, long bytes, Action evict, Socket? socket = null)
    {
        ulong client = ClientOf(address);
        return Counted(TryAdmit([new(OfClient, client, ""), new(OfClientAtSite, client, "")], bytes, Urgency.New, evict, socket));
    }

    /// <summary>Admits a request or a relay. Returns null if there is no room.</summary>
    /// <param name="site">Unique among the sites of all tenants, and not empty.</param>
    public Lease? TryBegin(IPAddress? address, string tenant, string site, long bytes) =>
        Counted(TryBegin(address, tenant, site, bytes, Urgency.New));

    /// <summary>Admits a request for which a failure is not yet a refusal.</summary>
    public Lease? TryBegin(IPAddress? address, string tenant, string site, long bytes, double urgency)
    {
        ulong client = ClientOf(address);
        return TryAdmit([new(OfClient, client, ""), new(OfClientAtSite, client, site), new(OfSite, 0, site), new(OfTenant, 0, tenant)],
            bytes, urgency, evict: null, socket: null);
    }

    /// <summary>Tries an admission again and again, with growing pauses. Returns null if there is no room in time.</summary>
    public async Task<Lease?> WaitForRoomAsync(Func<Lease?> tryBegin, TimeSpan waitMax, TimeProvider time, CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        for (TimeSpan pause = FirstPause; time.GetElapsedTime(began) < waitMax; pause = pause < PauseMax / 2 ? 2 * pause : PauseMax)
        {
            if (tryBegin() is { } lease)
            {
                return lease;
            }

            // A waiting request keeps its connection from eviction, so those of a full site could take the neighbours' last room.
            if (bytesMax - UsedBytes < bytesMax / 16)
            {
                break;
            }

            await Task.Delay(pause, time, cancellation);
        }

        return Counted(tryBegin());
    }

    private Lease? Counted(Lease? lease)
    {
        if (lease is null)
        {
            Interlocked.Increment(ref _refusals);
        }

        return lease;
    }

    private Lease? TryAdmit(ReadOnlySpan<Key> keys, long bytes, double urgency, Action? evict, Socket? socket)
    {
        Account[] accounts = new Account[keys.Length];
        Lease lease = new(this, accounts, evict) { Socket = socket };
        lock (_gate)
        {
            for (int i = 0; i < keys.Length; i++)
            {
                accounts[i] = CollectionsMarshal.GetValueRefOrAddDefault(_accounts, keys[i], out _) ??= new Account(keys[i]);
                accounts[i].Leases++;
            }

            SetIdle(lease, evict is not null);
        }

        if (TryCharge(lease, Math.Max(bytes, bytesMax / socketsMax), urgency))
        {
            return lease;
        }

        lease.Dispose();
        return null;
    }

    private bool TryCharge(Lease lease, long bytes, double urgency)
    {
        while (true)
        {
            Lease? victim;
            lock (_gate)
            {
                if (lease.HasEnded)
                {
                    return false;
                }

                long free = bytesMax - _used - bytes;
                Account? full = FirstFull(lease, bytes, free * urgency);
                bool hasManyIdle = _idleBytes > OfIdle * free;
                if (full is null && !hasManyIdle)
                {
                    Add(lease, bytes);
                    return true;
                }

                if (urgency < Urgency.New)
                {
                    return false;
                }

                // A client that is over its share loses its own idle connections. A flood that came first holds more than its present
                // share, and goes before them.
                bool isClientFull = full is not null && (full == lease.Client || lease.Evict is not null);
                victim = hasManyIdle ? VictimAmong(_idle) : null;
                victim ??= _idlest is { } flood && flood.Idle.Count > lease.Client.Idle.Count + SpareIdleMax
                    ? VictimAmong(flood.Idle) : null;
                victim ??= isClientFull ? VictimAmong(lease.Client.Idle) : null;
                if (victim is null || victim == lease)
                {
                    return false;
                }

                End(victim);
            }

            Interlocked.Increment(ref _evictions);
            victim.Evict?.Invoke();
        }
    }

    private static Lease? VictimAmong(LinkedList<Lease> idle) =>
        idle.Take(VictimsMax).FirstOrDefault(static lease => !SendQueue.HasBytes(lease.Socket)) ?? idle.First?.Value;

    private bool TryBuffer(Lease lease, long bytes, double urgency)
    {
        lock (_gate)
        {
            double free = urgency * (BufferBytesMax - _buffered - bytes);
            foreach (Account account in lease.Accounts)
            {
                if (bytes > 0 && account.Buffered + bytes > account.Key.Share * free)
                {
                    return false;
                }
            }

            AddBuffered(lease, lease.HasEnded ? 0 : bytes);
            return true;
        }
    }

    private void AddBuffered(Lease lease, long bytes)
    {
        _buffered += bytes;
        lease.Buffered += bytes;
        foreach (Account account in lease.Accounts)
        {
            account.Buffered += bytes;
        }

        Check.That(lease.Buffered >= 0 && _buffered <= BufferBytesMax);
    }

    private static Account? FirstFull(Lease lease, long bytes, double free)
    {
        foreach (Account account in lease.Accounts)
        {
            if (account.Bytes + bytes > account.Key.Share * free)
            {
                return account;
            }
        }

        return null;
    }

    private void Add(Lease lease, long bytes)
    {
        _used += bytes;
        _idleBytes += lease.IsIdle ? bytes : 0;
        lease.Bytes += bytes;
        foreach (Account account in lease.Accounts)
        {
            account.Bytes += bytes;
        }

        Check.That(lease.Bytes >= 0 && _used <= bytesMax);
    }

    private void SetIdle(Lease lease, bool isIdle)
    {
        if (lease.IsIdle == isIdle || lease.HasEnded)
        {
            return;
        }

        lease.IsIdle = isIdle;
        if (isIdle)
        {
            _idleBytes += lease.Bytes;
            _idle.AddLast(lease.AmongAll);
            lease.Client.Idle.AddLast(lease.AmongClients);
            _idlest = _idlest?.Idle.Count > lease.Client.Idle.Count ? _idlest : lease.Client;
        }
        else
        {
            _idleBytes -= lease.Bytes;
            _idle.Remove(lease.AmongAll);
            lease.Client.Idle.Remove(lease.AmongClients);
        }
    }

    private void End(Lease lease)
    {
        if (lease.HasEnded)
        {
            return;
        }

        SetIdle(lease, false);
        Add(lease, -lease.Bytes);
        AddBuffered(lease, -lease.Buffered);
        lease.HasEnded = true;
        foreach (Account account in lease.Accounts)
        {
            if (--account.Leases == 0)
            {
                _accounts.Remove(account.Key);
            }
        }
    }

    /// <param name="Share">The account's multiple of the free bytes, which also tells the kinds of accounts apart.</param>
    internal readonly record struct Key(double Share, ulong Client, string Name);

    internal sealed class Account(Key key)
    {
        public Key Key => key;

        public long Bytes { get; set; }

        public long Buffered { get; set; }

        public int Leases { get; set; }

        /// <summary>A client's idle connections, oldest first.</summary>
        public LinkedList<Lease> Idle => field ??= new();
    }

    /// <summary>The bytes that one connection or request holds. Its internal members belong to the budget.</summary>
    internal sealed class Lease(TrafficBudget budget, Account[] accounts, Action? evict) : IDisposable
    {
        private int _requests;

        /// <summary>True for a connection without a request in progress.</summary>
        public bool IsIdle { get; internal set; }

        internal Account[] Accounts => accounts;

        internal Account Client => accounts[0];

        internal Action? Evict => evict;

        internal Socket? Socket { get; init; }

        internal long Bytes { get; set; }

        internal long Buffered { get; set; }

        internal bool HasEnded { get; set; }

        internal LinkedListNode<Lease> AmongAll => field ??= new(this);

        internal LinkedListNode<Lease> AmongClients => field ??= new(this);

        public bool TryGrow(long bytes) => budget.TryCharge(this, bytes, IsIdle ? Urgency.New : Urgency.Established);

        /// <summary>Takes room for buffers. Negative bytes give it back, which always succeeds.</summary>
        public bool TryBuffer(long bytes, double urgency) => budget.TryBuffer(this, bytes, urgency);

        /// <summary>Returns an empty lease of the same client, site and tenant.</summary>
        public Lease Sibling()
        {
            lock (budget._gate)
            {
                foreach (Account account in HasEnded ? [] : accounts)
                {
                    account.Leases++;
                }

                return new Lease(budget, accounts, evict: null) { HasEnded = HasEnded };
            }
        }

        /// <summary>Counts a connection or request that is given up for lack of room.</summary>
        public void NoteRefusal() => Interlocked.Increment(ref budget._refusals);

        public void Shrink(long bytes)
        {
            lock (budget._gate)
            {
                budget.Add(this, HasEnded ? 0 : -bytes);
            }
        }

        /// <summary>Protects a connection from eviction until the matching <see cref="Leave"/>.</summary>
        public void Enter() => Count(1);

        public void Leave() => Count(-1);

        public void Dispose()
        {
            lock (budget._gate)
            {
                budget.End(this);
            }
        }

        private void Count(int requests)
        {
            lock (budget._gate)
            {
                _requests += requests;
                budget.SetIdle(this, _requests == 0);
            }
        }
    }
}
