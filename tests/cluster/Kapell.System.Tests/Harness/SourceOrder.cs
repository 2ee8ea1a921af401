using Xunit.Sdk;
using Xunit.v3;

namespace Kapell.SystemTests.Harness;

/// <summary>Runs the tests of a class in the order of its source file.</summary>
public sealed class SourceOrder : ITestMethodOrderer
{
    public IReadOnlyCollection<TTestMethod?> OrderTestMethods<TTestMethod>(IReadOnlyCollection<TTestMethod?> testMethods)
        where TTestMethod : notnull, ITestMethod =>
        [.. testMethods.OrderBy(static method => (method as IXunitTestMethod)?.Method.MetadataToken)];
}
