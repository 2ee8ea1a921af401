using System.Globalization;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Lab;
using Kapell.Lab.Keeper;

namespace Kapell.Cli.Tour;

/// <summary><c>kapell tour</c>: shows on a lab of its own what a store and a control plane do, chapter by chapter.</summary>
internal static class TourCommand
{
    public const int WidthMax = 100;

    public static IReadOnlyList<Chapter> Chapters { get; } = [.. StoreChapters.All, .. ClusterChapters.All, .. ServerChapters.All];

    public static TourTexts TextsOf(string language) => language == "ko" ? KoreanTour.Texts : EnglishTour.Texts;

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextReader input, TextWriter output)
    {
        FlagSet flags = new("kapell tour [CHAPTER...]",
            "Shows what a replicated store and a control plane do when something breaks, on a lab of its own. Each chapter asks for your "
                + "guess, "
                + "runs real commands, and checks the result.\n"
            + $"Chapters without root: {Names(Scene.Store)}\n"
            + $"Chapters on Linux as root: {Names(Scene.Cluster)}, {Names(Scene.Server)}");
        FlagValue<string> language = UserLanguage.Flag(flags);
        FlagValue<bool> noQuestions = flags.Bool("no-questions", false, "Run through without asking, as it does without a terminal.");
        flags.Examples.Add("kapell tour leader partition");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        IReadOnlyList<Chapter> wanted = Wanted(flags.Arguments);
        TourTexts texts = TextsOf(language.Value);
        bool asks = !noQuestions.Value && !Console.IsInputRedirected;
        using CancellationTokenSource stopping = new();
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, signal =>
        {
            signal.Cancel = true;
            stopping.Cancel();
        });
        string name = Environment.GetEnvironmentVariable(KeeperClient.Variable) is { Length: > 0 } wished ? wished : "tour";
        Stage stage = new(texts, name, output, time, stopping.Token);
        TourLab lab = new(stage, name);
        output.WriteLine(string.Format(CultureInfo.InvariantCulture, texts.Welcome, wanted.Count, "kapell tour " + wanted[0].Name));
        output.WriteLine($"{texts.LabStarts}\n  $ export {KeeperClient.Variable}={name}");
        int shown = 0, told = 0;
        try
        {
            foreach (Chapter chapter in wanted)
            {
                told++;
                shown += await TellAsync(chapter, told, wanted.Count) ? 1 : 0;
                if (asks && told < wanted.Count && Ask(texts.PressEnter).StartsWith('q'))
                {
                    break;
                }
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            output.WriteLine();
        }
        finally
        {
            await new KeeperClient(name).DownAsync(time, CancellationToken.None);
        }

        output.WriteLine(string.Format(CultureInfo.InvariantCulture, texts.Done, shown, told));
        if (flags.Arguments.Count == 0)
        {
            output.Write(!HasMachines ? texts.NeedsRoot + "\n" : string.Concat(Chapters.Except(wanted).Select(c =>
                string.Format(CultureInfo.InvariantCulture, texts.NeedsPrograms, c.Name, string.Join(", ", Missing(c))) + "\n")));
        }

        return shown == told ? 0 : 1;

        async Task<bool> TellAsync(Chapter chapter, int number, int count)
        {
            ChapterText text = chapter.Text(texts);
            output.WriteLine($"\n{number}/{count}  {text.Title}\n\n  {text.Story}\n\n  {text.Question}");
            for (int i = 0; i < text.Choices.Count; i++)
            {
                output.WriteLine($"    {i + 1}  {text.Choices[i]}");
            }

            string guess = asks ? Ask("  " + texts.YourGuess) : "";
            output.WriteLine();
            try
            {
                await lab.PrepareAsync(chapter.Scene);
                await chapter.RunAsync(stage);
            }
            catch (TourException e)
            {
                output.WriteLine("  ✗ " + string.Format(CultureInfo.InvariantCulture, texts.NotShown, e.Message));
                return false;
            }

            string right = $"{chapter.Right + 1}";
            output.WriteLine($"\n  {(guess.Trim() == right ? texts.GuessedRight
                : string.Format(CultureInfo.InvariantCulture, texts.RightAnswer, text.Choices[chapter.Right]))}");
            output.WriteLine($"  {texts.Meaning} {text.Meaning}");
            return true;
        }

        string Ask(string question)
        {
            output.Write(question + ": ");
            output.Flush();
            return input.ReadLine() ?? "q";
        }
    }

    private static bool HasMachines => Platform.IsLinux && Environment.IsPrivilegedProcess;

    private static IEnumerable<string> Missing(Chapter chapter) => chapter.Needs.Where(static program =>
        !(Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator).Any(d => File.Exists(Path.Combine(d, program))));

    private static string Names(Scene scene) => string.Join(", ", Chapters.Where(c => c.Scene == scene).Select(static c => c.Name));

    /// <summary>The named chapters, or all that work here.</summary>
    private static IReadOnlyList<Chapter> Wanted(IReadOnlyList<string> names)
    {
        if (names.Count == 0)
        {
            return [.. Chapters.Where(static c => (c.Scene == Scene.Store || HasMachines) && !Missing(c).Any())];
        }

        Chapter[] wanted = [.. names.Select(static n => Chapters.FirstOrDefault(c => c.Name == n)
            ?? throw new FlagException(
                $"there is no chapter \"{n}\"; there are {string.Join(", ", Chapters.Select(static c => c.Name))}"))];
        if (wanted.FirstOrDefault(static c => Missing(c).Any()) is { } lacking)
        {
            throw new LabException($"the chapter {lacking.Name} needs {string.Join(" and ", Missing(lacking))} on the PATH",
                "install it; on Debian: apt-get install etcd-server etcd-client");
        }

        return HasMachines || wanted.All(static c => c.Scene == Scene.Store) ? wanted
            : throw new LabException($"the chapter {wanted.First(static c => c.Scene != Scene.Store).Name} needs machines of a lab",
                Platform.IsLinux ? "sudo kapell tour" : "it works on Linux only; the chapters about the store work here: kapell tour");
    }
}
