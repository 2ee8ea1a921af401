using System.Globalization;
using System.Text;

namespace Kapell.Network.Proxy;

/// <summary>
/// Creates the chains and maps of one <see cref="Lookup"/> for the endpoint counts that services have, and deletes those that none has.
/// </summary>
/// <param name="table">The table's family and name.</param>
/// <param name="markRule">The rule that marks a packet for masquerading.</param>
internal sealed class PickChains(Lookup lookup, IpFamily family, string table, string markRule)
{
    private readonly Dictionary<string, int> _countOfKey = [];
    private readonly Dictionary<int, int> _keysOfCount = []; // an entry for each pick chain that exists
    private int _slots;

    /// <summary>Writes the commands that must precede a transaction's changes of elements.</summary>
    /// <param name="deleted">The keys that leave the lookup's verdict map.</param>
    /// <param name="added">The elements that then enter it.</param>
    public void Write(StringBuilder text, IEnumerable<string> deleted, IEnumerable<Element> added)
    {
        // Only what an earlier transaction has left unused is deleted: before Linux 6.4, a chain stays busy in the transaction that
        // flushes the last verdict map that names it.
        int[] unused = [.. _keysOfCount.Where(static pick => pick.Value == 0).Select(static pick => pick.Key)];
        int slotsInUse = _keysOfCount.Keys.DefaultIfEmpty().Max();
        foreach (string key in deleted)
        {
            if (_countOfKey.Remove(key, out int count))
            {
                _keysOfCount[count]--;
            }
        }

        foreach (Element element in added)
        {
            if (CountOf(element.Value) is { } count)
            {
                Create(text, count);
                _countOfKey.Add(element.Key.Key, count);
                _keysOfCount[count]++;
                slotsInUse = Math.Max(slotsInUse, count);
            }
        }

        foreach (int count in unused.Where(count => _keysOfCount[count] == 0))
        {
            DeleteChain(text, lookup.Pick(count, masquerade: true));
            DeleteChain(text, lookup.Pick(count, masquerade: false));
            _keysOfCount.Remove(count);
        }

        for (; _slots > slotsInUse; _slots--)
        {
            string slot = lookup.Slot(_slots - 1);
            DeleteChain(text, $"to_{slot}");
            text.Append($"delete map {table} {slot}\n");
        }
    }

    /// <returns>Null for a verdict that leads to no pick chain.</returns>
    private int? CountOf(string verdict)
    {
        string prefix = $"goto {lookup.Name}_pick_";
        if (!verdict.StartsWith(prefix, StringComparison.Ordinal))
        {
            return null;
        }

        return int.Parse(verdict[prefix.Length..].Split('_')[0], CultureInfo.InvariantCulture);
    }

    private void Create(StringBuilder text, int count)
    {
        if (!_keysOfCount.TryAdd(count, 0))
        {
            return;
        }

        for (; _slots < count; _slots++)
        {
            string slot = lookup.Slot(_slots);
            text.Append($"add map {table} {slot} {{ type {lookup.KeyType(family)} : {family.AddressType} . inet_service; }}\n");
            text.Append($"add chain {table} to_{slot}\n");
            text.Append($"add rule {table} to_{slot} dnat {family.Table} to {lookup.KeyOf(family)} map @{slot}\n");
        }

        string pick = lookup.Pick(count, masquerade: false);
        string all = string.Join(", ", Enumerable.Range(0, count).Select(i => $"{i} : goto to_{lookup.Slot(i)}"));
        text.Append($"add chain {table} {pick}\nadd rule {table} {pick} ");
        text.Append(count == 1 ? $"goto to_{lookup.Slot(0)}\n" : $"numgen random mod {count} vmap {{ {all} }}\n");

        string masquerading = lookup.Pick(count, masquerade: true);
        text.Append($"add chain {table} {masquerading}\n");
        text.Append($"add rule {table} {masquerading} {markRule}\nadd rule {table} {masquerading} goto {pick}\n");
    }

    private void DeleteChain(StringBuilder text, string chain) =>
        text.Append($"flush chain {table} {chain}\ndelete chain {table} {chain}\n");
}
