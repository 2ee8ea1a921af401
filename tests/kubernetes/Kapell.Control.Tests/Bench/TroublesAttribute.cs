using System.Reflection;
using Xunit.Sdk;
using Xunit.v3;

namespace Kapell.Control.Tests.Bench;

/// <summary>Runs a story once for each <see cref="Trouble"/>.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class TroublesAttribute : DataAttribute
{
    public override ValueTask<IReadOnlyCollection<ITheoryDataRow>> GetData(MethodInfo testMethod, DisposalTracker disposalTracker) =>
        ValueTask.FromResult<IReadOnlyCollection<ITheoryDataRow>>(
            [.. Enum.GetValues<Trouble>().Select(static t => new TheoryDataRow<Trouble>(t))]);

    public override bool SupportsDiscoveryEnumeration() => true;
}
