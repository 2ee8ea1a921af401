using System.Diagnostics;

namespace Kapell.Machines;

/// <summary>
/// Kills a process when its parent exits, on every OS: standard input is a pipe from the parent, which closes when the parent dies.
/// </summary>
internal static class EndWithParent
{
    /// <summary>The environment variable that a parent sets to 1 to enable this for a child.</summary>
    public const string Variable = "KAPELL_END_WITH_PARENT";

    /// <summary>
    /// Starts a thread that kills this process when standard input closes. Does nothing unless <see cref="Variable"/> is 1.
    /// </summary>
    public static void Watch()
    {
        if (Environment.GetEnvironmentVariable(Variable) != "1")
        {
            return;
        }

        // Clear the variable, so that child processes do not inherit it.
        Environment.SetEnvironmentVariable(Variable, null);
        Thread thread = new(static () =>
        {
            using Stream input = Console.OpenStandardInput();
            byte[] nothing = new byte[1];
            while (input.Read(nothing) > 0)
            {
            }

            using Process self = Process.GetCurrentProcess();
            self.Kill();
        })
        { IsBackground = true, Name = "parent" };
        thread.Start();
    }
}
