using System.Reflection;
using Xunit.v3;

[assembly: MutantHook]

/// <summary>Reports the start and end of each test to <see cref="MutantSwitch"/>.</summary>
[AttributeUsage(AttributeTargets.Assembly)]
public sealed class MutantHookAttribute : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo methodUnderTest, IXunitTest test) => MutantSwitch.Begin(test.TestCase.UniqueID);

    public override void After(MethodInfo methodUnderTest, IXunitTest test) => MutantSwitch.End(test.TestCase.UniqueID);
}
