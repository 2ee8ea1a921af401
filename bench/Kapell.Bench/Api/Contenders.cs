namespace Kapell.Bench.Api;

/// <summary>The programs of Kapell (side 0) and of upstream (side 1).</summary>
/// <param name="Upstream">The folder of upstream's programs; empty if only Kapell runs.</param>
internal sealed record Contenders(string Kapell, string Upstream)
{
    public int Sides => Upstream.Length > 0 ? 2 : 1;

    /// <summary>Returns a side's command for a program's name, such as <c>kube-apiserver</c>.</summary>
    public string CommandOf(int side, string name) => side == 0 ? $"{Kapell} {name}" : Path.Combine(Upstream, name);
}
