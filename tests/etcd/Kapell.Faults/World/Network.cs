using System.Globalization;
using Kapell.Base;
using Kapell.Lab.Links;

namespace Kapell.Faults.World;

/// <summary>
/// The members' network: the lab's virtual switch with one machine per member, in this process's private network namespace. Adds partitions
/// between any two members and packet loss, which the lab lacks.
/// </summary>
internal sealed class Network : IDisposable
{
    private readonly HashSet<(string From, string To)> _cuts = [];
    private readonly Dictionary<string, int> _loss = [];
    private readonly NetworkSwitch _switch = new(new NetworkSpace(null));
    private readonly int _members;
    private readonly Lock _lock = new();

    public Network(int members)
    {
        _members = members;
        NetworkSpace.HideNames();
        _switch.Make();
        for (int i = 0; i < members; i++)
        {
            _switch.Attach(NameOf(i), AddressOf(i));
        }

        Write();
    }

    public static string AddressOf(int member) => NetworkSwitch.AddressOf(member + 1);

    /// <summary>The name of the member and of its network namespace.</summary>
    public static string NameOf(int member) => string.Create(CultureInfo.InvariantCulture, $"n{member}");

    /// <summary>Drops all packets from <paramref name="from"/> to <paramref name="to"/>.</summary>
    public void CutOneWay(int from, int to)
    {
        lock (_lock)
        {
            _cuts.Add((NameOf(from), NameOf(to)));
            Write();
        }
    }

    /// <summary>Drops all packets between the two groups, in both directions.</summary>
    public void Cut(IReadOnlyCollection<int> some, IReadOnlyCollection<int> others)
    {
        lock (_lock)
        {
            foreach ((int a, int b) in some.SelectMany(a => others.Select(b => (a, b))))
            {
                _cuts.Add((NameOf(a), NameOf(b)));
                _cuts.Add((NameOf(b), NameOf(a)));
            }

            Write();
        }
    }

    public void Join()
    {
        lock (_lock)
        {
            _cuts.Clear();
            Write();
        }
    }

    /// <summary>Drops the given percentage of packets between this member and the others.</summary>
    public void Lose(int member, int percent)
    {
        lock (_lock)
        {
            _loss[NameOf(member)] = percent;
            Write();
        }
    }

    public void Delay(int member, TimeSpan delay, Prng prng)
    {
        lock (_lock)
        {
            _switch.Delay(NameOf(member), delay, prng);
            Write();
        }
    }

    /// <summary>Removes the member's <see cref="Delay"/> and <see cref="Lose"/> faults.</summary>
    public void Hurry(int member)
    {
        lock (_lock)
        {
            _switch.Delay(NameOf(member), TimeSpan.Zero, new Prng(0));
            _loss.Remove(NameOf(member));
            Write();
        }
    }

    public void Heal()
    {
        lock (_lock)
        {
            _cuts.Clear();
            for (int i = 0; i < _members; i++)
            {
                Hurry(i);
            }

            Write();
        }
    }

    public void Dispose() => _switch.Dispose();

    private void Write() => _switch.Apply((from, to) => _cuts.Contains((from, to)),
        (member, port) => _loss.TryGetValue(member, out int percent) ? LossOf(port, percent) : []);

    private static IEnumerable<string> LossOf(string port, int percent) =>
        [$"iifname \"{port}\" numgen random mod 100 < {percent} drop", $"oifname \"{port}\" numgen random mod 100 < {percent} drop"];
}
