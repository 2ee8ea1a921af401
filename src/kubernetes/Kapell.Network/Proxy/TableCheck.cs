namespace Kapell.Network.Proxy;

/// <summary>Detects changes by other programs by comparing nftables tables with their last listing. Not safe for concurrent use.</summary>
internal sealed class TableCheck(IRuleset ruleset)
{
    /// <summary>The interval of the periodic check, which runs in addition to those that netlink notifications trigger.</summary>
    public static readonly TimeSpan Every = TimeSpan.FromMinutes(1);

    private string? _known; // the tables' listing; null until the first check after a write

    /// <summary>The tables that must exist, with their address families.</summary>
    public IReadOnlyList<(string Family, string Table)> Tables { get; private set; } = [];

    /// <summary>True if the last check found this text in the tables.</summary>
    public bool Found(string text) => _known?.Contains(text, StringComparison.Ordinal) == true;

    /// <summary>Records that the tables were just written, so that the next listing becomes the baseline.</summary>
    public void Written(IReadOnlyList<(string Family, string Table)> tables)
    {
        Tables = tables;
        _known = null;
    }

    /// <returns>True if a table is missing, or its chains and rules differ from the last check.</returns>
    /// <exception cref="RulesetException">The rules cannot be read.</exception>
    public async Task<bool> IsDamagedAsync(CancellationToken cancellation)
    {
        List<string> now = [];
        foreach ((string family, string table) in Tables)
        {
            if (await ruleset.ReadAsync(family, table, cancellation) is not { Length: > 0 } text)
            {
                return true;
            }

            now.Add(text);
        }

        string all = string.Join('\n', now);
        bool isDamaged = _known is not null && _known != all;
        _known = all;
        return isDamaged;
    }
}
