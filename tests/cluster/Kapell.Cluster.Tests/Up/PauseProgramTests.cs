using System.Runtime.InteropServices;
using Kapell.Node.Images;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class PauseProgramTests
{
    [Fact]
    public async Task The_machine_code_is_what_its_source_assembles_to()
    {
        Assert.SkipUnless(RuntimeInformation.OSArchitecture == Architecture.X64, "needs an assembler for x86-64");
        Programs.Require("as", "objcopy");
        using TestFolder folder = new();
        await TestProcess.RunAsync("as", "-o", folder.PathOf("pause.o"), Checkout.PathOf("src/cluster/Kapell.Node/Images/pause.s"));
        await TestProcess.RunAsync("objcopy", "-O", "binary", "-j", ".text", folder.PathOf("pause.o"), folder.PathOf("code"));
        Assert.Equal(PauseProgram.CodeHex, Convert.ToHexStringLower(File.ReadAllBytes(folder.PathOf("code"))));
    }
}
