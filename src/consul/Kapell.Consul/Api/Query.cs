using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Api;

/// <summary>What a read sees.</summary>
/// <param name="Kubernetes">The catalog that is computed from a Kubernetes cluster; null without one.</param>
internal readonly record struct View(State Store, State? Kubernetes, Rights Rights)
{
    public State[] Catalogs => Kubernetes is null ? [Store] : [Store, Kubernetes];

    /// <summary>The sum of a mark's indexes in both catalogs, which rises when either changes.</summary>
    public ulong IndexOf(string mark) => Store.IndexOf(mark) + (Kubernetes?.IndexOf(mark) ?? 0);
}

/// <summary>A read that can block. Its index must change whenever its answer does, because answers are cached by index.</summary>
/// <param name="Watched">The row whose change wakes the query.</param>
/// <param name="Index">Returns the answer's index, or refuses a caller who may not even wait.</param>
internal sealed record Query(string Watched, Func<View, ulong> Index, Func<View, Reply> Render)
{
    /// <summary>True if <see cref="Watched"/> is a prefix of rows.</summary>
    public bool IsPrefix { get; init; }

    public Caching Caching { get; init; } = Caching.Always;

    /// <summary>True if the query sees the Kubernetes catalog too, and its answer names its consistency.</summary>
    public bool ReadsCatalog { get; init; }

    public static Query OfCatalog(string mark, Func<View, Reply> render) =>
        new(mark, view => view.IndexOf(mark), render) { ReadsCatalog = true };
}

internal enum Caching
{
    Always,

    /// <summary>For an answer that is cheap, unless thousands wait for it.</summary>
    ForWaiters,
    Never,
}
